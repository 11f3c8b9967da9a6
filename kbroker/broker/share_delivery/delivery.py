"""The share partitions and share sessions of one broker."""

from typing import TYPE_CHECKING

from kbroker.broker.coordinators.share.records import ShareKey
from kbroker.wire.errors import ErrorCode, RequestError

from .partition import Dependencies, SharePartition
from .sessions import Sessions
from .settings import SettingsCache

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.share.group import PartitionId

    from .context import ShareContext
    from .persister import Persister
    from .sessions import Session


class Delivery:
    """Loads share partitions on demand, and drops them when their group has disconnected.

    Dropping them is also what makes a reset of an empty group's offsets take effect.
    """

    def __init__(self, context: ShareContext, persister: Persister) -> None:
        self._context = context
        self.settings = SettingsCache(context.config, context.configs, context.image)
        self.sessions = Sessions(context.config.group_share_max_share_sessions)
        self.is_stopping = False
        self._groups: dict[str, dict[PartitionId, SharePartition]] = {}
        self._shared = Dependencies(
            context, persister, self.settings, self.sessions, lambda: self.is_stopping, self.forget
        )

    def partitions(self) -> list[SharePartition]:
        return [each for group in self._groups.values() for each in group.values()]

    def find(self, group_id: str, place: PartitionId) -> SharePartition | None:
        group = self._groups.get(group_id)
        return None if group is None else group.get(place)

    def open(self, group_id: str, topic: str, place: PartitionId) -> SharePartition:
        """Return a share partition, which may still be loading.

        Raises RequestError unless this broker leads the partition.
        """
        partition = self.find(group_id, place)
        if partition is None:
            replica = self._context.table.leader(topic, place[1])
            if replica.topic_id != place[0]:
                raise RequestError(
                    ErrorCode.NOT_LEADER_OR_FOLLOWER
                )  # the image is ahead of the logs
            partition = SharePartition(ShareKey(group_id, *place), replica, self._shared)
            self._groups.setdefault(group_id, {})[place] = partition
            self._context.spawn(partition.run)
        return partition

    def forget(self, partition: SharePartition) -> None:
        group = self._groups[partition.key.group_id]
        del group[partition.key[1:]]
        if not group:
            del self._groups[partition.key.group_id]

    def close_session(self, session: Session) -> None:
        """End a session, and release the records that its member holds."""
        if session.is_open:
            self.sessions.remove(session)
        for partition in self._groups.get(session.group_id, {}).values():
            partition.release(session.member_id)

    def on_disconnected(self, connection_id: str) -> None:
        if self.is_stopping:
            return  # a restart must not use up the deliveries of records
        for session in self.sessions.of_connection(connection_id):
            self.close_session(session)
        for group_id in [each for each in self._groups if not self.sessions.has_group(each)]:
            for partition in list(self._groups[group_id].values()):
                partition.retire()
