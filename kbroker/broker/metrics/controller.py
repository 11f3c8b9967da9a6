"""The samples of a node's view of the metadata and of the quorum."""

from typing import TYPE_CHECKING

from kbroker.controller.image.parts import LeaderRecovery
from kbroker.controller.raft.roles import Follower, Leader, Resigned

from . import families

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.controller.controller import Controller
    from kbroker.controller.image.delta import ImageDelta
    from kbroker.controller.raft.node import RaftNode

    from .families import Sample
    from .pages import Bundles


class ControllerMetrics:
    """Counts from its creation, which must precede the controller's run."""

    def __init__(self, controller: Controller) -> None:
        self._controller = controller
        self._recovering: dict[tuple[bytes, int], None] = {}
        self._unclean_elections = 0
        controller.add_listener(self._on_metadata)

    def _on_metadata(self, delta: ImageDelta, offset: int, epoch: int) -> None:
        """Count unclean elections, each of which leaves its partition recovering (KIP-704)."""
        image = self._controller.image
        is_deciding = self._controller.is_active and self._controller.has_loaded
        if delta.topics_deleted:
            self._recovering = {
                key: None for key in self._recovering if key[0] in image.topics_by_id
            }
        for topic_id, indexes in delta.partitions_changed.items():
            for index in indexes:
                partition = image.topics_by_id[topic_id].partitions[index]
                if partition.leader_recovery_state != LeaderRecovery.RECOVERING:
                    self._recovering.pop((topic_id, index), None)
                elif (topic_id, index) not in self._recovering:
                    self._recovering[topic_id, index] = None
                    self._unclean_elections += is_deciding

    def bundles(self) -> Bundles:
        topics = list(self._controller.image.topics.values())
        partitions = offline = imbalanced = 0
        for topic in topics:
            for each in list(topic.partitions.values()):
                partitions += 1
                offline += each.leader < 0
                imbalanced += not each.has_preferred_leader
                yield ()
        yield (
            families.OFFLINE.sample(offline),
            families.IMBALANCED.sample(imbalanced),
            families.TOPICS.sample(len(topics)),
            families.PARTITIONS.sample(partitions),
            *self._state_samples(),
        )

    def _state_samples(self) -> Iterator[Sample]:
        image = self._controller.image
        fenced = sum(each.fenced for each in image.brokers.values())
        yield families.ACTIVE.sample(int(self._controller.is_active))
        yield families.UNFENCED.sample(len(image.brokers) - fenced)
        yield families.FENCED.sample(fenced)
        yield families.UNCLEAN_ELECTIONS.sample(self._unclean_elections)
        yield from _quorum_samples(self._controller.raft_node)


def _quorum_samples(node: RaftNode) -> Iterator[Sample]:
    role = node.role
    is_observer = isinstance(role, Follower) and not node.is_voter
    state = "observer" if is_observer else type(role).__name__.lower()
    voted = node.local if isinstance(role, Leader | Resigned) else role.voted
    yield families.RAFT_STATE.sample(1, current_state=state)
    yield families.RAFT_LEADER.sample(-1 if node.leader_id is None else node.leader_id)
    yield families.RAFT_VOTE.sample(-1 if voted is None else voted.id)
    yield families.RAFT_EPOCH.sample(node.epoch)
    yield families.RAFT_COMMITTED.sample(-1 if node.high_watermark is None else node.high_watermark)
    yield families.RAFT_END.sample(node.log.end_offset)
