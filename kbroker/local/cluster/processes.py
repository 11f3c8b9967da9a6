"""The processes of a cluster's nodes, each of which is `kbroker serve --config FILE`.

They are forked from a process that has imported the broker, which saves each of them most of its
start. From then on a node depends on nobody: it can be killed, stopped and started again by hand.
"""

from __future__ import annotations

import gc
import os
import signal
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.inputs import UserError
from kbroker.local.forks import ProcessLog, describe_ending, leave_terminal
from kbroker.local.late_imports import import_ahead
from kbroker.local.pid_file import owner_of
from kbroker.local.variables.environment import CLUSTER_ID, read_environment

from .identity import end_with, show_command

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from .files import NodeFiles

POLL_S: Final = 0.2
# Blocked until handlers are installed: a launcher that exited now would orphan its nodes.
HELD_BACK: Final = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)


class NodeProcess:
    """One node as the process that launched it sees it."""

    def __init__(self, files: NodeFiles, pid: int, output: int, log: ProcessLog) -> None:
        """Track a node. `output` is its standard output, which closes when it exits."""
        self.files = files
        self.pid: int | None = pid  # None while the node is gone
        self._output = output
        self._log = log

    @property
    def id(self) -> int:
        return self.files.id

    async def wait_ready(self) -> bool:
        """Wait until the node serves clients. Return False if it exits first."""
        return bool(await self._read())

    async def wait_end(self) -> str:
        """Wait for the launched process to exit, and return a phrase such as "has stopped"."""
        assert self.pid is not None
        while await self._read():
            pass
        os.close(self._output)
        _, status = await trio.to_thread.run_sync(os.waitpid, self.pid, 0)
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

    def end(self, number: signal.Signals) -> None:
        if self.pid is not None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)
                os.kill(self.pid, signal.SIGCONT)  # it may have been stopped

    def abandon(self) -> None:
        """Close the inherited pipe to this node in a forked sibling."""
        os.close(self._output)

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
        except (OSError, ValueError, UserError):
            return None

    async def _read(self) -> bytes:
        await trio.lowlevel.wait_readable(self._output)
        return os.read(self._output, 4096)


def launch(nodes: Sequence[NodeFiles], cluster_id: str) -> list[NodeProcess] | NodeFiles:
    """Fork a process for each node. Raises UserError if that fails.

    The parent gets the processes, and each child gets the node that it must `become`. Call this
    before starting a thread or an event loop, which a fork would not copy.
    """
    import_ahead()  # once for all nodes
    gc.freeze()  # a collection in a child would touch, and so copy, every object
    signal.pthread_sigmask(signal.SIG_BLOCK, HELD_BACK)
    launcher = os.getpid()
    launched: list[NodeProcess] = []
    try:
        for node in nodes:
            log = ProcessLog(node.log)
            reader, writer = os.pipe()
            pid = os.fork()
            if not pid:
                for each in launched:
                    each.abandon()
                os.close(reader)
                _part_from(launcher, writer, log)
                os.environ[CLUSTER_ID] = cluster_id
                return node
            os.close(writer)
            os.close(log.fd)
            launched.append(NodeProcess(node, pid, reader, log))
    except OSError as error:
        for each in launched:
            each.end(signal.SIGKILL)
        raise UserError(
            f"Cannot start node {nodes[len(launched)].id}: {error.strerror}."
        ) from error
    return launched


def become(node: NodeFiles, serve: Callable[[str], int]) -> int:
    """Run the node in this process until it stops, and return the exit status."""
    show_command(["kbroker", "serve", "--config", node.config])
    # The file already has the settings from the environment that apply.
    for variable in read_environment(os.environ).variables.values():
        os.environ.pop(variable, None)  # KAFKA_OPTS may have set several keys
    return serve(node.config)


def _part_from(launcher: int, output: int, log: ProcessLog) -> None:
    """Detach the child from the launcher and its terminal, so Ctrl-C reaches only the launcher."""
    leave_terminal(output, log)
    end_with(launcher)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, HELD_BACK)
