"""Rules out faults that a correct application would not survive, or that Kafka never causes.

- The application can finish: no client gets more than two faults in a row in one API, and after an
  eviction no other member is evicted until the group has committed.
- Nothing acknowledged is lost: writes with acks=0 get no faults, and the leaders of a topic that
  was written with acks=1 are not moved.
- No consumer is forced to skip records: if a group starts at a partition's latest offset, no member
  is evicted until the group has committed for that partition.
"""

from typing import TYPE_CHECKING, Final

from kbroker.client.connection import CLIENT_ID

from .repertoire import Kind

if TYPE_CHECKING:
    from .facts import Facts, Offsets
    from .repertoire import Provocation


NOTES_MAX: Final = 100_000  # beyond that, chaos does nothing that depends on them
_OF_A_JOIN: Final = ("JoinGroup", "SyncGroup", "OffsetFetch")
_NEED_ALL_REPLICAS: Final = (
    "NOT_ENOUGH_REPLICAS",
    "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    "REQUEST_TIMED_OUT",
)


class Cautions:
    """Tracks how clients behave, to decide which faults are safe to inject into a request."""

    def __init__(self) -> None:
        self._weak_topics: set[str] = set()  # written without acks=all
        self._blind_clients: set[str] = set()  # that write with acks=0
        # The partitions whose latest offset each client id has asked for.
        self._latest: dict[str, set[tuple[str, int]]] = {}
        self._clients: dict[str, set[str]] = {}  # by group
        self._evicted_at: dict[str, Offsets | None] = {}  # a group's commits at its last eviction
        self._started_groups: set[str] = set()  # that have got past their first join
        self._transactional_groups: set[str] = set()
        self._streams_groups: set[str] = set()
        # For each producer that was hit since its last commit, whether it was by an eviction. An
        # eviction forces an abort, and librdkafka's hangs until the transaction times out if a
        # batch waits for its retry. So evictions and retries never meet.
        self._disturbed: dict[str | None, bool] = {}
        self._notes = 0

    def note(self, facts: Facts) -> None:
        if facts.commits_transaction:
            self._disturbed.pop(facts.transactional_id, None)
        if self._notes >= NOTES_MAX:
            return
        if facts.acks in (0, 1):
            self._add(self._weak_topics, set(facts.topics))
        if facts.acks == 0:
            self._add(self._blind_clients, {facts.client_id})
        if facts.asks_latest:
            self._add(self._latest.setdefault(facts.client_id, set()), set(facts.asks_latest))
        if facts.api not in _OF_A_JOIN:
            self._add(self._started_groups, set(facts.groups))
        if facts.api == "TxnOffsetCommit":
            self._add(self._transactional_groups, set(facts.groups))
        if facts.api == "StreamsGroupHeartbeat":
            self._add(self._streams_groups, set(facts.groups))
        for group in facts.groups:
            self._add(self._clients.setdefault(group, set()), {facts.client_id})

    def note_hit(self, provocation: Provocation, facts: Facts) -> None:
        if provocation.kind is Kind.EVICTED:
            self._evicted_at[facts.groups[0]] = facts.committed
        if facts.transactional_id:
            if len(self._disturbed) == NOTES_MAX:
                del self._disturbed[next(iter(self._disturbed))]
            self._disturbed[facts.transactional_id] = provocation.kind is Kind.EVICTED

    def allows(self, provocation: Provocation, facts: Facts) -> bool:
        kind, effect = provocation
        if facts.client_id == CLIENT_ID or facts.acks == 0 or facts.is_leaving:
            return False
        if facts.is_from_outsider:
            return False  # most admin clients do not retry OffsetFetch
        if facts.api in _OF_A_JOIN and not self._started_groups.issuperset(facts.groups):
            # Strict mode refuses a first join twice, and kafka-go's Reader fails at the third time.
            return False
        if facts.api == "InitProducerId" and not facts.transactional_id:
            return False  # it goes to no coordinator
        if effect.evict and self._may_be_streams_group(facts):
            # Kafka Streams unsubscribes and subscribes again after the refused commit. If a
            # heartbeat is refused in between, the first step completes after the second, and the
            # thread dies in `poll` without a subscription. It does so with Apache Kafka too.
            return False
        was_evicted = self._disturbed.get(facts.transactional_id)
        if was_evicted or (was_evicted is not None and kind is Kind.EVICTED):
            return False
        if facts.acks == 1 and (effect.after or effect.error in _NEED_ALL_REPLICAS):
            return False  # only the wait for the replicas can fail after an append
        if effect.error == "FETCH_SESSION_ID_NOT_FOUND":
            return facts.has_session
        if kind is Kind.REFUSED:
            if facts.has_producer_id and not facts.transactional_id:
                # The next batch would be out of order. Then librdkafka bumps its epoch, and sends
                # its unacknowledged batches as new ones, which are stored twice.
                return False
            # A partition that does not know a producer accepts any sequence. So the second batch
            # would overtake the first in spite of idempotence, as it can in Apache Kafka.
            return not facts.has_first_batch
        if kind in (Kind.SHORT, Kind.HARSH) or effect.after:
            return True
        if self._notes >= NOTES_MAX:
            return False
        if kind is Kind.MOVED:
            # The next leader may lack records that were acknowledged without acks=all.
            return facts.has_other_nodes and (
                bool(facts.groups) or self._weak_topics.isdisjoint(facts.topics)
            )
        if kind is Kind.CRASHED:
            # Any topic may be led there, and its next leader may lack what acks=1 acknowledged.
            return facts.has_other_nodes and not self._weak_topics
        if kind is Kind.EVICTED:
            return self._allows_eviction(facts)
        if facts.transactional_id and facts.api != "EndTxn":
            # When librdkafka loses its last connection it bootstraps again, and from then on its
            # `send_offsets_to_transaction` hangs. EndTxn has a connection of its own.
            return False
        return facts.client_id not in self._blind_clients  # a disconnect loses writes with acks=0

    def _may_be_streams_group(self, facts: Facts) -> bool:
        return self._notes >= NOTES_MAX or not self._streams_groups.isdisjoint(facts.groups)

    def _allows_eviction(self, facts: Facts) -> bool:
        committed = facts.committed
        if committed is None:
            return False
        (group,) = facts.groups
        if self._evicted_at.get(group) == committed:
            return False  # the group must commit something between two evictions
        offered = facts.offered
        if offered is None and (not committed or group in self._transactional_groups):
            return False  # a heartbeat could fall into a transaction
        if offered is not None and all(offered[at] <= committed.get(at, 0) for at in offered):
            return False  # nothing would be delivered again
        # With auto.offset.reset=latest, the next owner would skip records where there is no commit.
        asked = (self._latest.get(each, set()) for each in sorted(self._clients[group]))
        return all(each <= committed.keys() for each in asked)

    def _add[T](self, noted: set[T], new: set[T]) -> None:
        self._notes += len(new - noted)
        noted |= new
