"""The options of `serve`, `run` and `cluster start` for what runs beside the brokers.

Without those options, nothing more is imported and the broker runs as it is.
"""

import argparse
import os
import re
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any, Final, Protocol

from kbroker.cli.shared.options.http_options import DEFAULT_PORTS, TOKEN_VARIABLE, add_allowed_hosts

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Mapping, Sequence
    from contextlib import AbstractAsyncContextManager

    from kbroker.broker.node.assembly import Parts
    from kbroker.broker.node.settings import BrokerSettings
    from kbroker.local.cluster.layout import Ports
    from kbroker.local.cluster.running import Task

    from .hosted import Hosted

ALLOW_KEY: Final = "kbroker.check.allow"


class Serving(Protocol):
    """A `Broker`, or the agent that runs one."""

    addresses: list[tuple[str, int]]

    async def wait_loaded(self) -> None: ...


def add_companion_options(
    parser: argparse.ArgumentParser, registry_port: int = DEFAULT_PORTS["registry"]
) -> None:
    parser.add_argument(
        "--control",
        metavar="[HOST:]PORT",
        help="serve the test operations (faults, clock, waits, snapshots) over HTTP at this "
        f"address; port 0 picks a free port; the token is ${TOKEN_VARIABLE} or random",
    )
    parser.add_argument(
        "--console",
        nargs="?",
        const="0",
        metavar="[HOST:]PORT",
        help="serve the web console at this address (default: a free port), and print its URL",
    )
    parser.add_argument(
        "--registry",
        nargs="?",
        const=str(registry_port),
        metavar="[HOST:]PORT",
        help="serve a schema registry at this address (default: port %(const)s); port 0 picks a "
        "free port",
    )
    parser.add_argument(
        "--metrics",
        metavar="[HOST:]PORT",
        help="serve /metrics for Prometheus, /health and /ready at this address",
    )
    add_allowed_hosts(parser)
    parser.add_argument(
        "--seed",
        action="append",
        metavar="FILE",
        help="at the start, load the topics and records in this seed file of JSON lines; can be "
        "repeated",
    )
    # These three are short for --set, so that they reach the nodes of a cluster like any key.
    as_key: dict[str, Any] = {"dest": "set", "default": argparse.SUPPRESS}
    parser.add_argument(
        "--check",
        action="append_const",
        const="kbroker.check=true",
        help="report the mistakes by which clients lose, duplicate or reorder records",
        **as_key,
    )
    parser.add_argument(
        "--allow",
        action=_Allow,
        metavar="RULE[:topic=TOPIC][:group=GROUP]",
        help="accept these findings of --check; also topic=TOPIC or group=GROUP alone; can be "
        "repeated",
        **as_key,
    )
    parser.add_argument(
        "--chaos",
        action="append",
        type="kbroker.chaos={}".format,
        metavar="NUMBER",
        help="provoke what Apache Kafka does only rarely, such as lost responses and extra "
        "rebalances; NUMBER seeds the random choices",
        **as_key,
    )


class _Allow(argparse.Action):
    """Adds an item to the list that the last --set or --allow gave to ALLOW_KEY."""

    def __call__(self, _: Any, namespace: Any, value: Any, option_string: Any = None) -> None:
        earlier = [each for each in namespace.set if each.startswith(f"{ALLOW_KEY}=")]
        merged = f"{earlier[-1]},{value}" if earlier else f"{ALLOW_KEY}={value}"
        namespace.set = [*namespace.set, merged]


class Companions:
    """Runs a broker or a cluster together with what the options ask for."""

    def __init__(self, arguments: argparse.Namespace, keep_dir: str | None = None) -> None:
        """Check the options and read the seed. Raises UserError."""
        self.environment: dict[str, str] = {}  # where programs find the services, once they run
        self._arguments = arguments
        self._hosted: Hosted | None = None
        self._keep_dir = keep_dir
        options = (*DEFAULT_PORTS, "seed")
        if keep_dir or any(getattr(arguments, each) is not None for each in options):
            self._host()

    def _host(self) -> None:
        if self._hosted is None:
            from .hosted import Hosted

            self._hosted = Hosted(
                self._arguments, self.environment, keeps_data=bool(self._keep_dir)
            )

    @property
    def console_url(self) -> str | None:
        return None if self._hosted is None else self._hosted.console_url

    @property
    def has_errors(self) -> bool:
        """Whether the checker has found errors. It is known once the brokers have stopped."""
        return self._hosted is not None and self._hosted.has_errors

    @property
    def account(self) -> str:
        """What the application was put through, or "". Known once the brokers have stopped."""
        return "" if self._hosted is None else self._hosted.account

    def note_end(self, command: str, status: int) -> None:
        """Have the data kept in `keep_dir` if the command has failed, or if the check fails."""
        if self._hosted is not None and self._keep_dir is not None:
            from .hosted import EndedCommand

            self._hosted.ended = EndedCommand(command, status, self._keep_dir)

    def announcement(self) -> str:
        """Return lines of NAME=VALUE to print before `ready:`, without what the user has set.

        A URL loses its login, which outlasts this process and so must not get into a log.
        """
        new = (each for each in self.environment.items() if os.environ.get(each[0]) != each[1])
        return "".join(f"{name}={re.sub('//[^/@]*@', '//', value)}\n" for name, value in new)

    def broker(self, settings: BrokerSettings) -> AbstractAsyncContextManager[Serving]:
        """Serve clients during the block. Raises UserError, and what `Broker` raises."""
        config = settings.config
        hub_file = config.kbroker_control_file
        if hub_file is None and (config.is_checked or config.kbroker_chaos is not None):
            self._host()
        if self._hosted is not None:
            return self._hosted.broker(settings)
        if hub_file is not None and os.path.exists(hub_file):
            from kbroker.harness.control.hosting import cluster_node

            from .hub_file import read_hub_file

            if (address := read_hub_file(hub_file)) is not None:
                return cluster_node(address, settings)
        return _plain_broker(settings)

    def run_cluster(
        self, ports: Sequence[Ports], settings: Mapping[str, str], task: Task, **options: Any
    ) -> int | None:
        """Run a cluster as `kbroker.local.cluster.running.run_cluster` does."""
        from kbroker.local.cluster.running import run_cluster

        is_checked = settings.get("kbroker.check", "").strip().lower() == "true"
        if is_checked or "kbroker.chaos" in settings or "kbroker.drill" in settings:
            self._host()
        run = run_cluster if self._hosted is None else self._hosted.run_cluster
        return run(ports, settings, task, **options)


@asynccontextmanager
async def _plain_broker(settings: BrokerSettings) -> AsyncIterator[Serving]:
    from kbroker.broker.node.broker import Broker

    assembled: list[Parts] = []  # stays empty if the node is only a controller
    async with Broker(settings, on_assembled=assembled.append) as broker:
        if settings.topics and assembled:
            from kbroker.local.cluster.topic_differences import compare_with_image

            image = assembled[0].controller.image
            compare_with_image(settings.topics, image, settings.config, broker.addresses[0])
        yield broker
