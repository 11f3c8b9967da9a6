"""The processes of a cluster's nodes, each of which is `kbroker serve --config FILE`.

Where the system can, they are forked from a process that has imported the broker, which saves each
of them most of its start. From then on a node depends on nobody: it can be killed, stopped and
started again by hand.
"""

import os
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.inputs import UserError
from kbroker.local.children import ProcessLog, describe_ending
from kbroker.local.interpreter import NODE_VARIABLE, kbroker_command
from kbroker.local.late_imports import import_ahead
from kbroker.local.pid_file import owner_of
from kbroker.local.variables.environment import read_environment
from kbroker.system import children
from kbroker.system.processes import HAS_FORKS_AND_SIGNALS, SIGCONT, SIGKILL, send_signal
from kbroker.system.tuning import share_objects_with_forks

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence
    from signal import Signals

    from .files import NodeFiles

POLL_S: Final = 0.2


class NodeProcess:
    """One node as the process that launched it sees it."""

    def __init__(self, files: NodeFiles, child: children.Child, log: ProcessLog) -> None:
        self.files = files
        self.pid: int | None = child.pid  # None while the node is gone
        self._child = child
        self._log = log

    @property
    def id(self) -> int:
        return self.files.id

    async def wait_ready(self) -> bool:
        """Wait until the node serves clients. Return False if it exits first."""
        return bool(await self._child.read())

    async def wait_end(self) -> str:
        """Wait for the launched process to exit, and return a phrase such as "has stopped"."""
        assert self.pid is not None
        while await self._child.read():
            pass
        os.close(self._child.output)
        status = await trio.to_thread.run_sync(self._child.wait)
        self.pid = None
        return describe_ending(status)

    async def wait_return(self) -> None:
        """Wait until the node has been restarted externally."""
        while True:
            self.pid = self._running()
            if self.pid is not None:
                return
            await trio.sleep(POLL_S)

    async def wait_end_of_other(self) -> None:
        """Wait for an externally started process of this node to exit."""
        while True:
            if self._running() is None:
                self.pid = None
                return
            await trio.sleep(POLL_S)

    def end(self, number: Signals) -> None:
        if self.pid is not None:
            with suppress(ProcessLookupError):
                send_signal(self.pid, number)
                send_signal(self.pid, SIGCONT)  # it may have been stopped

    def abandon(self) -> None:
        """Close the inherited pipe to this node in a forked sibling."""
        os.close(self._child.output)

    @property
    def last_line(self) -> str:
        """The last line that the node has logged since it was launched, or an empty string."""
        return self._log.last_line()

    def _running(self) -> int | None:
        """Return the id in the node's pid file, if that process still runs the node."""
        try:
            with open(self.files.pid, encoding="ascii") as file:
                pid = int(file.read())
            return pid if pid == owner_of(self.files.data) else None
        except OSError, ValueError, UserError:
            return None


def launch(
    nodes: Sequence[NodeFiles], variables: Mapping[str, str], hidden_variables: Collection[str]
) -> list[NodeProcess] | NodeFiles:
    """Start a process for each node, and hold back signals. Raises UserError if that fails.

    The parent gets the processes, and each fork gets the node that it must `become`. Call this
    before starting a thread or an event loop, which a fork would not copy.
    """
    if HAS_FORKS_AND_SIGNALS:
        import_ahead()  # once for all nodes
        share_objects_with_forks()
    visible = {name: text for name, text in os.environ.items() if name not in hidden_variables}
    # The files already have the settings from the environment that apply.
    applied = read_environment(visible).variables.values()
    environment = {name: text for name, text in visible.items() if name not in applied}
    environment |= {**variables, NODE_VARIABLE: "1"}
    children.hold_back_signals()  # a launcher that exited now would orphan its nodes
    launched: list[NodeProcess] = []
    try:
        for node in nodes:
            log = ProcessLog(node.log)
            command = kbroker_command("serve", "--config", node.config, "--exit-with-parent")
            if (child := children.start_bound(command, environment, log.fd)) is None:
                for each in launched:
                    each.abandon()
                for name in sorted(os.environ.keys() - environment.keys()):
                    del os.environ[name]
                os.environ.update(variables)
                children.release_signals()
                return node
            os.close(log.fd)
            launched.append(NodeProcess(node, child, log))
    except OSError as error:
        for each in launched:
            each.end(SIGKILL)
        raise UserError(
            f"Cannot start node {nodes[len(launched)].id}: {error.strerror}."
        ) from error
    return launched


def become(node: NodeFiles, serve: Callable[[str], int]) -> int:
    """Run the node in this fork until it stops, and return the exit status."""
    children.show_command(["kbroker", "serve", "--config", node.config])
    return serve(node.config)
