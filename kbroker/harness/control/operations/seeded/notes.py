"""The notes of what a seed has written, during one start.

Each node whose data outlives it keeps them in a file. Nodes that are started one by one share them
through a topic, and take turns.
"""

from contextlib import AsyncExitStack, asynccontextmanager
from typing import TYPE_CHECKING

import trio

from kbroker.harness.control.calls import Calls
from kbroker.harness.control.node import ask_all

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping

    from kbroker.client.cluster import Cluster
    from kbroker.harness.control.calls import SeedNote, SeedNotes
    from kbroker.harness.control.hub import Hub

    Store = Callable[[SeedNotes], Awaitable[object]]


class Notes:
    """The latest note of each topic, and the topics that the user allows to be seeded again."""

    def __init__(
        self, copies: list[SeedNotes], stores: list[Store], reseeded: Collection[str]
    ) -> None:
        # The copies differ if a start ended while it stored them, or a node missed a start.
        items = (item for each in copies for item in each.items())
        self.by_id: SeedNotes = dict(sorted(items, key=lambda item: _progress(item[1])))
        self.reseeded = reseeded
        self._stores = stores

    @property
    def are_kept(self) -> bool:
        return bool(self._stores)

    async def forget_deleted(self, cluster: Cluster) -> None:
        """Drop the notes of deleted topics, which would pile up with each reset."""
        if self.by_id:
            await cluster.refresh(None)
            ids = {each.topic_id.hex() for each in cluster.topics.values()}
            self.by_id = {key: each for key, each in self.by_id.items() if key in ids}

    async def add(self, makers: Mapping[bytes, Callable[[], SeedNote]]) -> None:
        """Make notes for these topic ids and store them durably, if any node keeps notes.

        Raises ControlError or ClientError.
        """
        if not self.are_kept:
            return
        if new := await trio.to_thread.run_sync(lambda: {i.hex(): m() for i, m in makers.items()}):
            self.by_id = self.by_id | new
            for store in self._stores:
                await store(self.by_id)


@asynccontextmanager
async def open_notes(hub: Hub) -> AsyncIterator[Notes]:
    """Read the notes. No other node seeds during the block. Raises ControlError or ClientError."""
    states = await ask_all(hub.select(None), Calls.read_seed_state)
    copies = {node: each["notes"] for node, each in states.items() if each["notes"] is not None}
    keepers, found = [hub.nodes[each] for each in copies], list(copies.values())
    stores: list[Store] = []
    if keepers:
        stores.append(lambda notes: ask_all(keepers, Calls.write_seed_notes, notes=notes))
    first, *_ = states.values()
    async with AsyncExitStack() as stack:
        if hub.connect_other is not None and first["meets_others"]:
            from .turns import taking_turn

            turn = await stack.enter_async_context(taking_turn(hub))
            found.append(turn.notes)
            stores.insert(0, turn.store)
        yield Notes(found, stores, first["reseeded"])


def _progress(note: SeedNote | str) -> tuple[int, bool]:
    if isinstance(note, str):
        return -1, bool(note)
    return sum(count for count, _ in note["written"].values()), note["writing"] is not None
