"""Check the invariants of a simulated cluster's quorum, by inspecting its nodes.

- An epoch has one leader.
- Committed records stay, and all nodes have them byte for byte.
- After the faults end, all nodes have the same metadata.

A contradiction raises `Violation`. Checking takes no virtual time and changes nothing.
"""

from typing import TYPE_CHECKING

import trio

from kbroker.controller.records import encode_records
from kbroker.controller.snapshot import snapshot_records
from tests.sim.simulator.cluster import DATA

from .model import Model, Violation
from .stored import BATCH, BEFORE_LENGTH, SEGMENT

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.controller.raft.node import RaftNode
    from tests.sim.simulator.cluster import Node, SimCluster
    from tests.sim.simulator.process import Process

LOOK_S = 0.1
OFFSET_MAX = 2**63 - 1
LOG = f"{DATA}/__cluster_metadata-0"


class _Seen:
    """How far the log of one process has been compared, and where in each segment."""

    def __init__(self, process: Process | None) -> None:
        self.process = process
        self.end = 0
        self.positions: dict[str, int] = {}


class Quorum:
    """Checks the quorum of one cluster."""

    def __init__(self, cluster: SimCluster, model: Model | None = None) -> None:
        self._cluster = cluster
        self._model = model or Model(str)
        self._leaders: dict[int, str] = {}  # by epoch
        self._committed: dict[int, bytes] = {}  # batches, by first offset
        self._seen: dict[int, _Seen] = {}

    async def watch(self) -> None:
        """Check periodically, until cancelled."""
        while True:
            self.look()
            await trio.sleep(LOOK_S)

    def look(self) -> None:
        """Check everything that has changed since the last call."""
        for node in self._cluster.nodes:
            raft, image = node.raft, node.image
            if raft is None or image is None:
                continue
            if raft.is_leader:
                self._model.count("a quorum has one leader in each epoch")
                leader = self._leaders.setdefault(raft.epoch, node.name)
                if leader != node.name:
                    raise Violation(f"{leader} and {node.name} lead the quorum in {raft.epoch}")
            self._compare(node, image.offset + 1)

    def compare_to_the_end(self) -> None:
        """Compare the uncommitted records too. Call it when all logs end in the same epoch."""
        for node in self._cluster.nodes:
            self._compare(node, OFFSET_MAX)

    def _compare(self, node: Node, end: int) -> None:
        """Compare a node's committed log up to `end` with those of the other nodes."""
        seen = self._seen.get(node.id)
        if seen is None or seen.process is not node.process:
            seen = self._seen[node.id] = _Seen(node.process)
        if end < seen.end:
            raise Violation(f"{node.name} had applied up to {seen.end}, and now to {end}")
        if end == seen.end:
            return
        seen.end = end
        for name in sorted(name for name in node.disk.names(LOG) if name.endswith(SEGMENT)):
            if int(name.removesuffix(SEGMENT)) >= end:
                break
            seen.positions[name] = self._compare_segment(
                node, node.disk.seen(f"{LOG}/{name}"), seen.positions.get(name, 0), end
            )

    def _compare_segment(self, node: Node, content: bytearray, position: int, end: int) -> int:
        """Compare a segment from `position` on, and return the position at which to resume."""
        if position > len(content):
            raise Violation(f"{node.name} has cut off committed metadata")
        while position < len(content):
            base, length, last = BATCH.unpack_from(content, position)
            if base + last >= end:
                break
            batch = bytes(content[position : position + BEFORE_LENGTH + length])
            self._model.count(
                "nodes have the same committed metadata", times=base in self._committed
            )
            if self._committed.setdefault(base, batch) != batch:
                raise Violation(f"{node.name} has another batch of metadata at {base}")
            position += len(batch)
        return position

    @property
    def leader(self) -> RaftNode | None:
        """Return the leader of the latest epoch, or None."""
        leaders = [each.raft for each in self._cluster.nodes if each.raft is not None]
        leaders = [raft for raft in leaders if raft.is_leader]
        return max(leaders, key=lambda raft: raft.epoch, default=None)

    def may_lose(self, node: Node, directories: Mapping[int, bytes], leaving: list[int]) -> bool:
        """Return whether a node's disk may be replaced: all voters must still have their own.

        Until a change of the voters is committed, an election may need a majority of the old ones.
        The voters in `leaving` do not count, because a request may still remove them.
        """
        leader = self.leader
        if leader is None:
            return False
        history = leader.voter_view.history
        # Only the latest change can be uncommitted.
        committed = history.at(max(leader.high_watermark or 0, history.latest_offset))
        return all(
            len(voters.ids - {node.id, *leaving}) >= 2
            and all(each.key.directory_id == directories[each.key.id] for each in voters)
            for voters in (committed.voters, leader.voters)
        )

    def differing(self) -> str:
        """Return the name of a node whose metadata differs from the first node's, or "".

        Call it only after the faults have ended.
        """
        images = [(node.name, node.image) for node in self._cluster.nodes]
        first_name, first = images[0]
        if first is None:
            return first_name
        expected = _content(first)
        for name, image in images[1:]:
            if image is None or _content(image) != expected:
                return name
        return ""


def _content(image: MetadataImage) -> list[bytes]:
    return sorted(encode_records(list(snapshot_records(image)), image.metadata_version))
