"""Share sessions: the partitions that a member fetches from this broker, and the next epoch."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from kbroker.storage.record.batch import INT32_MAX
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.share.group import PartitionId

OPEN_EPOCH: Final = 0
CLOSE_EPOCH: Final = -1
PARTITIONS_MAX: Final = 100_000  # in one session


@dataclass(slots=True, eq=False)
class Session:
    """One member's session. It ends with the connection that opened it."""

    group_id: str
    member_id: str
    connection_id: str
    epoch: int = 1
    is_open: bool = True
    # In the order of the next fetch. True if the next response lists it even without records.
    partitions: dict[PartitionId, bool] = field(default_factory=dict)


class Sessions:
    """The sessions of one broker. None is evicted, because it may hold locks."""

    def __init__(self, count_max: int) -> None:
        self._count_max = count_max
        self._count = 0
        self._groups: dict[str, dict[str, Session]] = {}

    def has_group(self, group_id: str) -> bool:
        return group_id in self._groups

    def find(self, group_id: str, member_id: str) -> Session | None:
        return self._groups.get(group_id, {}).get(member_id)

    def open(self, group_id: str, member_id: str, connection_id: str) -> Session:
        """Open a session in place of the member's last one. Raises RequestError at the limit."""
        if old := self.find(group_id, member_id):
            self.remove(old)
        if self._count >= self._count_max:
            raise RequestError(ErrorCode.SHARE_SESSION_LIMIT_REACHED)
        self._count += 1
        session = Session(group_id, member_id, connection_id)
        self._groups.setdefault(group_id, {})[member_id] = session
        return session

    def resume(self, group_id: str, member_id: str, epoch: int) -> Session:
        """Return a session and advance its epoch. Raises RequestError unless `epoch` fits."""
        if epoch == OPEN_EPOCH:
            raise RequestError(ErrorCode.INVALID_SHARE_SESSION_EPOCH)
        session = self.find(group_id, member_id)
        if session is None:
            raise RequestError(ErrorCode.SHARE_SESSION_NOT_FOUND)
        if epoch not in (session.epoch, CLOSE_EPOCH):
            raise RequestError(ErrorCode.INVALID_SHARE_SESSION_EPOCH)
        session.epoch = session.epoch % INT32_MAX + 1
        return session

    def remove(self, session: Session) -> None:
        session.is_open = False
        self._count -= 1
        members = self._groups[session.group_id]
        del members[session.member_id]
        if not members:
            del self._groups[session.group_id]

    def of_connection(self, connection_id: str) -> list[Session]:
        return [
            session
            for members in self._groups.values()
            for session in members.values()
            if session.connection_id == connection_id
        ]
