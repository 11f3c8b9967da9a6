"""An application aborts a transaction but does not seek back, so that its input is lost.

This is only a warning: later output with other keys and values may include that input.
"""

from dataclasses import dataclass, field
from math import inf
from typing import TYPE_CHECKING, Final

from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.group_users import GroupUsers
from kbroker.harness.check.rereads import Rereads
from kbroker.harness.check.rule import CheckRule
from kbroker.wire.api_keys import ApiKey

if TYPE_CHECKING:
    from kbroker.harness.check.events import (
        Committed,
        Fetching,
        Place,
        Resumed,
        Served,
        TransactionEnded,
        Written,
    )
    from kbroker.harness.check.rule import Table

PRODUCERS_MAX: Final = 1000
GROUPS_MAX: Final = 100  # of one partition
OUTPUTS_MAX: Final = 200  # the first records of a transaction, by which a rerun is recognised


@dataclass(slots=True)
class _Transaction:
    inputs: dict[tuple[str, Place], Committed] = field(default_factory=dict)
    outputs: set[int] = field(default_factory=set)
    topics: set[str] = field(default_factory=set)  # of its first outputs
    began_s: float = inf  # when its first write arrived
    is_judged: bool = False  # whether another transaction was committed after its abort


@dataclass(slots=True)
class _Producer:
    open: _Transaction = field(default_factory=_Transaction)
    aborted: _Transaction | None = None  # kept until its input is processed again


class NoRewindAfterAbort(CheckRule):
    NAME = "no-rewind-after-abort"

    def __init__(self) -> None:
        super().__init__()
        self._producers: Table[str, _Producer] = self.table("transactional ids", PRODUCERS_MAX)
        # The transactional id and the group that last sent an offset for each partition.
        self._readers: Table[Place, Table[str, str]] = self.table("partitions")
        self._rereads = Rereads(self)
        self._users = GroupUsers(self)
        self._resumed_s: Table[tuple[str, str], float] = self.table("groups")  # see `_scopes`
        # The commit after the abort, for each suspicion that rests on no offsets.
        self._without_offsets: Table[str, Committed] = self.table(
            "transactional ids", PRODUCERS_MAX
        )

    def on_resumed(self, resumed: Resumed) -> None:
        self._users.add(resumed)
        # Without offsets, the aborted input may be that of any partition with a new owner.
        for scope in _scopes(resumed):
            self._resumed_s.put(scope, resumed.by.time_s)
        for name, later in list(self._without_offsets.items()):
            if any(each in _scopes(resumed) for each in _scopes(later)):
                del self._without_offsets[name]
                self.dismiss(name)

    def on_served(self, served: Served) -> None:
        self._rereads.add(served)

    def on_written(self, write: Written) -> None:
        if write.transactional_id is None:
            return
        producer = self._producer(write.transactional_id)
        outputs, aborted = producer.open.outputs, producer.aborted
        producer.open.began_s = min(producer.open.began_s, write.arrived_s)
        if len(outputs) < OUTPUTS_MAX:
            producer.open.topics.add(write.place.topic)
            outputs.update(each.content for each in write.batch.digests[:OUTPUTS_MAX])
        # The application may rerun the transaction from memory.
        digests = write.batch.digests if aborted and write.is_stored else ()
        if aborted and any(each.content in aborted.outputs for each in digests):
            self._make_up(write.transactional_id)

    def on_committed(self, commit: Committed) -> None:
        self._users.add(commit)
        if commit.transactional_id is not None and commit.offset > commit.previous:
            self._producer(commit.transactional_id).open.inputs[commit.group, commit.place] = commit
            readers = self._readers.get(commit.place) or self.table(
                "groups of a partition", GROUPS_MAX
            )
            self._readers.put(commit.place, readers).put(commit.group, commit.transactional_id)

    def on_fetching(self, fetch: Fetching) -> None:
        readers = self._readers.get(fetch.place)
        for group, name in readers.items() if readers else ():
            if not self._users.may_read_for(group, fetch.by):
                continue
            producer = self._producers.get(name) or _Producer()
            key = (group, fetch.place)
            # An application may seek first, and abort then.
            if key in producer.open.inputs and fetch.offset < producer.open.inputs[key].offset:
                producer.open.outputs.clear()
            lost = producer.aborted.inputs.get(key) if producer.aborted else None
            if lost is not None and fetch.offset < lost.offset:
                self._make_up(name)

    def on_transaction_ended(self, ended: TransactionEnded) -> None:
        producer = self._producer(ended.transactional_id)
        done, producer.open = producer.open, _Transaction()
        if not ended.is_committed:
            # A new producer also aborts, but it is not the one that has read the input.
            if done.outputs and (done.inputs or ended.by.api_key == ApiKey.END_TXN):
                self.confirm(ended.transactional_id)
                producer.aborted = done
            return
        if producer.aborted and not producer.aborted.inputs and not producer.aborted.is_judged:
            self._judge_without_offsets(ended, producer.aborted, done)
        if producer.aborted:
            producer.aborted.is_judged = True
        for key, lost in list(producer.aborted.inputs.items()) if producer.aborted else ():
            if (later := done.inputs.get(key)) is not None:
                assert producer.aborted is not None
                del producer.aborted.inputs[key]
                # The same offset again is a retry, or input that is skipped on purpose.
                if later.member == lost.member and later.previous < lost.offset < later.offset:
                    start = f"from offset {lost.previous} " if lost.previous >= 0 else ""
                    what = f"The input of {later.place} {start}up to offset {lost.offset - 1}"
                    self._suspect(ended, later, what, lost.offset)
                    self._without_offsets.pop(ended.transactional_id, None)

    def _judge_without_offsets(
        self, ended: TransactionEnded, aborted: _Transaction, done: _Transaction
    ) -> None:
        """Check for skipped input after a transaction was aborted before it had sent any offsets.

        That happens after a failed write. `done` is the producer's next committed transaction.
        """
        # Output to another topic, or none, may have set the input aside on purpose.
        if not done.inputs or done.topics != aborted.topics:
            return
        later = next(iter(done.inputs.values()))
        if any(self._resumed_s.get(each, -inf) > aborted.began_s for each in _scopes(later)):
            return
        if not self._rereads.may_explain(ended.by, min(aborted.topics), aborted.began_s):
            self._suspect(ended, later, f"Some input before offset {later.offset} of {later.place}")
            self._without_offsets.put(ended.transactional_id, later)

    def _producer(self, name: str) -> _Producer:
        return self._producers.put(name, self._producers.get(name) or _Producer())

    def _make_up(self, name: str) -> None:
        self._producers[name].aborted = None
        self.dismiss(name)

    def _suspect(self, ended: TransactionEnded, later: Committed, what: str, *lost: int) -> None:
        finding = self.finding(
            "warning",
            later.by,
            later.place,
            f"{what} seems to have no output, although group {later.group} has committed offset "
            f"{later.offset}.",
            f"Client {client_text(later.by)} aborted the transaction for that input, and went on "
            "without reading it again.",
            f"after an abort, {advice(later.by, 'rewind')}",
            group=later.group,
            offsets=(*lost, later.offset),
        )
        self.suspect(ended.transactional_id, ended.by.time_s, finding)


def _scopes(event: Committed | Resumed) -> list[tuple[str, str]]:
    """Return lookup keys for an event's service and for its consumer group.

    Another consumer of the same service or group may reprocess an aborted transaction's input.
    """
    return [("service", event.by.service), ("group", event.group)]
