"""The leader's handling of fetches.

A response has records, a diverging epoch, or the snapshot to start from. If there is nothing to
send, the fetch waits.

Source: KafkaRaftClient.tryCompleteFetchRequest, its fetch purgatory, and
ReplicatedLog.validateOffsetAndEpoch.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from .effects import Answer
from .messages import FetchReply, Refusal
from .roles import NEVER

if TYPE_CHECKING:
    from .leading import Leading
    from .messages import Fetch, Known
    from .node import RaftNode


class _Parked(NamedTuple):
    """A fetch that waits for records or for a higher high watermark."""

    sender: object
    fetch: Fetch
    deadline_ms: int


class Server:
    """Serves fetches for one leader epoch."""

    def __init__(self, node: RaftNode, leading: Leading, known: Known) -> None:
        self._node = node
        self._leading = leading
        self._known = known
        # A new fetch does not complete the same replica's earlier one. Otherwise two nodes with
        # copies of one directory would fetch in a tight loop.
        self._parked: list[_Parked] = []

    @property
    def deadline_ms(self) -> int:
        return min((parked.deadline_ms for parked in self._parked), default=NEVER)

    def serve(self, sender: object, fetch: Fetch, now_ms: int) -> FetchReply | None:
        """Return the response to a fetch in this epoch, or None if the fetch has to wait."""
        log = self._node.log
        tracker = self._leading.tracker
        if log.lies_before(fetch.offset, fetch.last_epoch):
            assert log.snapshot is not None, f"the log starts at {log.start_offset}"
            tracker.note_alive(fetch.replica, now_ms)
            return FetchReply(self._known, snapshot=log.snapshot)
        diverging = log.divergence(fetch.offset, fetch.last_epoch) if fetch.offset > 0 else None
        if diverging is not None:
            tracker.note_alive(fetch.replica, now_ms)
            return self._reply(fetch)._replace(diverging=diverging, read_from=None)
        tracker.note_fetch(fetch.replica, fetch.offset, log.end_offset, now_ms)
        self._node.commit_replicated()
        watermark = self._leading.fresh_watermark
        is_news = watermark is not None and watermark > fetch.high_watermark
        if fetch.max_wait_ms > 0 and fetch.offset == log.end_offset and not is_news:
            self._parked.append(_Parked(sender, fetch, now_ms + fetch.max_wait_ms))
            return None
        return self._reply(fetch)

    def wake(self) -> None:
        """Respond to all waiting fetches, because the log or the high watermark advanced."""
        parked, self._parked = self._parked, []
        self._answer(parked)

    def expire(self, now_ms: int) -> None:
        """Respond to the fetches whose maximum wait is over."""
        due = [each for each in self._parked if now_ms >= each.deadline_ms]
        self._parked = [each for each in self._parked if now_ms < each.deadline_ms]
        self._answer(due)

    def abandon(self, known: Known) -> None:
        """Fail the waiting fetches, because this node is no longer the leader."""
        reply = FetchReply(known, Refusal.NOT_LEADER_OR_FOLLOWER)
        self._node.effects.answer += [Answer(each.sender, reply) for each in self._parked]
        self._parked.clear()

    def _answer(self, parked: list[_Parked]) -> None:
        self._node.effects.answer += [
            Answer(each.sender, self._reply(each.fetch)) for each in parked
        ]

    def _reply(self, fetch: Fetch) -> FetchReply:
        watermark = self._leading.fresh_watermark
        return FetchReply(
            self._known,
            high_watermark=-1 if watermark is None else watermark,
            read_from=fetch.offset if fetch.offset < self._node.log.end_offset else None,
            max_bytes=fetch.max_bytes,
        )
