"""The fetches that wait on a leader for records, or for a higher high watermark.

Source: KafkaRaftClient's fetch purgatory.
"""

from typing import TYPE_CHECKING, NamedTuple

from .effects import Answer
from .messages import FetchReply, Refusal, known_by
from .roles import NEVER

if TYPE_CHECKING:
    from .log import EpochLog
    from .messages import Fetch
    from .roles import Leader, Role
    from .voters import Voter


class _Parked(NamedTuple):
    sender: object
    fetch: Fetch
    deadline_ms: int


class FetchPurgatory:
    """The waiting fetches of one leader epoch.

    A `watermark` is the high watermark of this epoch, or None until it has one.
    """

    def __init__(self, role: Leader, local: Voter, log: EpochLog) -> None:
        self._local = local
        self._log = log
        self._known = known_by(role, local)
        # A new fetch does not complete the same replica's earlier one. Otherwise two nodes with
        # copies of one directory would fetch in a tight loop.
        self._parked: list[_Parked] = []

    @property
    def deadline_ms(self) -> int:
        return min((parked.deadline_ms for parked in self._parked), default=NEVER)

    def park(self, sender: object, fetch: Fetch, now_ms: int) -> None:
        self._parked.append(_Parked(sender, fetch, now_ms + fetch.max_wait_ms))

    def wake(self, watermark: int | None) -> list[Answer]:
        """Complete all waiting fetches, because the log or the high watermark advanced."""
        parked, self._parked = self._parked, []
        return [Answer(each.sender, self.reply(each.fetch, watermark)) for each in parked]

    def expire(self, watermark: int | None, now_ms: int) -> list[Answer]:
        """Complete the fetches whose maximum wait is over."""
        due = [each for each in self._parked if now_ms >= each.deadline_ms]
        self._parked = [each for each in self._parked if now_ms < each.deadline_ms]
        return [Answer(each.sender, self.reply(each.fetch, watermark)) for each in due]

    def abandon(self, new_role: Role) -> list[Answer]:
        """Fail the waiting fetches, because this node is no longer the leader."""
        reply = FetchReply(known_by(new_role, self._local), Refusal.NOT_LEADER_OR_FOLLOWER)
        parked, self._parked = self._parked, []
        return [Answer(each.sender, reply) for each in parked]

    def reply(self, fetch: Fetch, watermark: int | None) -> FetchReply:
        """Return the response that a fetch gets now."""
        return FetchReply(
            self._known,
            high_watermark=-1 if watermark is None else watermark,
            read_from=fetch.offset if fetch.offset < self._log.end_offset else None,
            max_bytes=fetch.max_bytes,
        )
