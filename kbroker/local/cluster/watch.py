"""Supervises the processes of a cluster from start to exit."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.inputs import UserError
from kbroker.common.jobs import run_contained
from kbroker.local.traceback_file import copy_tracebacks
from kbroker.system.processes import SIGKILL

from .view import SEARCH_S, is_served_by, say

if TYPE_CHECKING:
    from collections.abc import Sequence
    from signal import Signals

    from .processes import NodeProcess

STOP_S: Final = 15.0


class Watch:
    """Watches newly launched nodes, and reports exits and restarts on standard error."""

    def __init__(self, nodes: Sequence[NodeProcess]) -> None:
        self._nodes = nodes
        self._starting = {node.id for node in nodes}
        self._failure: str | None = None  # why a node did not start
        self._is_stopping = False
        self._changed = trio.Event()

    async def start(self, nursery: trio.Nursery) -> None:
        """Wait until all nodes serve clients. Raises UserError if one exits instead.

        Tasks in `nursery` keep watching the nodes, including during shutdown.
        """
        copy_tracebacks()
        for node in self._nodes:
            nursery.start_soon(self._attend, node)
        while self._starting:
            await self._changed.wait()
            if self._failure is not None:
                raise UserError(self._failure)

    async def stop(self, number: Signals) -> bool:
        """Stop all nodes with signal `number`, including those restarted externally.

        Returns False if any of them had to be killed after STOP_S.
        """
        self._is_stopping = True
        for node in self._nodes:
            node.end(number)
        with trio.move_on_after(STOP_S):
            await self._wait_gone()
        late = [node for node in self._nodes if node.pid is not None]
        for node in late:
            say(f"Node {node.id} has not stopped within {STOP_S:.0f} s and is killed.")
            node.end(SIGKILL)
        await self._wait_gone()
        return not late

    async def _wait_gone(self) -> None:
        while any(node.pid is not None for node in self._nodes):
            await self._changed.wait()

    def _note_change(self) -> None:
        self._changed.set()
        self._changed = trio.Event()

    async def _attend(self, node: NodeProcess) -> None:
        if await node.wait_ready():
            self._starting.discard(node.id)
            self._note_change()
        ending = await node.wait_end()
        if self._starting:
            why = node.last_line.removeprefix("kbroker: ") or f"it {ending}."
            self._failure = self._failure or f"Node {node.id} cannot start: {why}"
        else:
            self._tell(f"Node {node.id} {ending}. Its last log line: {node.last_line}")
        self._note_change()
        # After a failed start, the pid file may belong to a process that is not ours.
        while not self._is_stopping and self._failure is None:
            await node.wait_return()
            self._tell(f"Node {node.id} was started again, as process {node.pid}.")
            async with trio.open_nursery() as nursery:
                nursery.start_soon(
                    run_contained, f"watching node {node.id}", self._tell_return, node
                )
                await node.wait_end_of_other()
                nursery.cancel_scope.cancel()
            self._tell(f"Node {node.id} has ended.")
            self._note_change()

    async def _tell_return(self, node: NodeProcess) -> None:
        while True:
            if await is_served_by(node):
                self._tell(f"Node {node.id} is back.")
                return
            await trio.sleep(SEARCH_S)

    def _tell(self, sentence: str) -> None:
        if not self._is_stopping:
            say(sentence)
