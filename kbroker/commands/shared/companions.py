"""The options of `serve`, `run` and `cluster start` for what runs beside the brokers.

Without those options, nothing more is imported and the broker runs as it is.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any, Protocol

from kbroker.control import TOKEN_VARIABLE

if TYPE_CHECKING:
    import argparse
    from collections.abc import Mapping, Sequence
    from contextlib import AbstractAsyncContextManager

    from kbroker.local.cluster.layout import Ports
    from kbroker.local.cluster.running import Task
    from kbroker.node.settings import BrokerSettings


class Serving(Protocol):
    """A `Broker`, or the agent that runs one."""

    addresses: list[tuple[str, int]]

    async def wait_loaded(self) -> None: ...


def add_companion_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--control",
        metavar="HOST:PORT",
        help="serve the test operations (faults, clock, waits, snapshots) over HTTP at this "
        f"loopback address; port 0 picks a free port; the token is ${TOKEN_VARIABLE} or random",
    )
    parser.add_argument(
        "--console",
        nargs="?",
        const="0",
        metavar="HOST:PORT",
        help="serve the web console at this loopback address (default: a free port), and print "
        "its URL",
    )
    parser.add_argument(
        "--registry",
        nargs="?",
        const="8081",
        metavar="HOST:PORT",
        help="serve a schema registry at this loopback address (default: port 8081); port 0 picks "
        "a free port",
    )
    parser.add_argument(
        "--metrics",
        metavar="HOST:PORT",
        help="serve /metrics for Prometheus, /health and /ready at this address",
    )
    parser.add_argument(
        "--seed",
        metavar="FILE",
        help="create the topics and records in this file of JSON lines at the start",
    )


class Companions:
    """Runs a broker or a cluster together with what the options ask for."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        """Check the options and read the seed. Raises UserError."""
        self.environment: dict[str, str] = {}  # where programs find the services, once they run
        self._hosted = None
        options = ("control", "console", "registry", "metrics", "seed")
        if any(getattr(arguments, each) is not None for each in options):
            from .hosted import Hosted

            self._hosted = Hosted(arguments, self.environment)

    @property
    def console_url(self) -> str | None:
        return None if self._hosted is None else self._hosted.console_url

    def announcement(self) -> str:
        """Return lines of NAME=VALUE to print before `ready:`, without what the user has set."""
        new = (each for each in self.environment.items() if os.environ.get(each[0]) != each[1])
        return "".join(f"{name}={value}\n" for name, value in new)

    def broker(self, settings: BrokerSettings) -> AbstractAsyncContextManager[Serving]:
        """Serve clients during the block. Raises UserError, and what `Broker` raises."""
        from kbroker.node.broker import Broker

        if self._hosted is not None:
            return self._hosted.broker(settings)
        hub_file = settings.config.kbroker_control_file
        if hub_file is not None and os.path.exists(hub_file):
            from kbroker.control.hosting import cluster_node

            from .hub_file import read_hub_file

            if (hub := read_hub_file(hub_file)) is not None:
                address, is_temporary = hub
                return cluster_node(address, settings, is_temporary=is_temporary)
        return Broker(settings)

    def run_cluster(
        self, ports: Sequence[Ports], settings: Mapping[str, str], task: Task, **options: Any
    ) -> int | None:
        """Run a cluster as `kbroker.local.cluster.running.run_cluster` does."""
        from kbroker.local.cluster.running import run_cluster

        run = run_cluster if self._hosted is None else self._hosted.run_cluster
        return run(ports, settings, task, **options)
