"""Says what each request of the journal did. Lookups of metadata and heartbeats are left out."""

from collections import defaultdict
from dataclasses import dataclass, field
from enum import Enum
from typing import TYPE_CHECKING, Any, Final

from kbroker.client.admin.groups import assigned_partitions
from kbroker.client.records.reading import BEGINNING, END
from kbroker.common.security.principal import ANONYMOUS
from kbroker.harness.control.acknowledgements import VERBS
from kbroker.harness.control.activity import (
    READ_ONLY,
    UNCERTAIN,
    blamed,
    client_name,
    leave_reason,
    partitions,
    rules_text,
    served,
    subscription,
)
from kbroker.harness.control.history import Event, brief
from kbroker.harness.control.journal import EMBEDDED_BYTES_MAX

if TYPE_CHECKING:
    from collections.abc import Hashable, Iterable, Iterator

    from kbroker.harness.control.activity import Activity
    from kbroker.harness.control.journal import Entry
    from kbroker.harness.control.messages import Fields

    from .logs import Logs

_ROUTINE: Final = {
    *READ_ONLY,
    *("Heartbeat", "AddPartitionsToTxn", "AddOffsetsToTxn", "InitProducerId"),
    *("GetTelemetrySubscriptions", "PushTelemetry"),
}
_WITHOUT_RESPONSE: Final = {
    "pending": "had no response yet",
    "no_response": "got no response",
    "disconnected": "lost its connection",
}
# A coordinator may have stored its decision before it responded with one of these.
_INTERRUPTIONS: Final = {"REQUEST_TIMED_OUT", "NOT_COORDINATOR", "COORDINATOR_NOT_AVAILABLE"}
_POSITIONS: Final = {BEGINNING: "the earliest offset", END: "the latest offset"}


class Action(Enum):
    """What a step does, with the kind of its row."""

    OPERATION = "test", 1
    EVENT = "broker", 2
    ERROR = "error", 3
    RESOLVED_ERROR = "read", 4
    WRITE = "write", 5
    LOOKUP = "read", 6
    FIRST_FETCH = "read", 7
    READ = "read", 8
    WAIT = "read", 9
    COMMIT = "commit", 10
    END_TRANSACTION = "commit", 11
    MEMBERSHIP = "group", 12
    ADMIN = "admin", 13


class Outcome(Enum):
    COMMITTED = "committed"
    ABORTED = "aborted"
    TIMED_OUT = "aborted by its timeout"
    FENCED = "aborted, because a new producer took its id"
    RESTARTED = "aborted, because its producer asked for a new epoch"
    UNKNOWN = "no end seen"


_BY_PRODUCER: Final = (Outcome.COMMITTED, Outcome.ABORTED)


@dataclass(slots=True)
class Step:
    """One thing that happened, or several of the same kind once they are folded."""

    action: Action
    text: str
    topic: str | None = None
    partition: int | None = None
    group: str | None = None
    span: range | None = None  # the offsets that were written or read
    records: int | None = None  # that the log has in the span, or that the test has read
    next_offset: int | None = None  # after the span and the transaction markers that follow it
    commits: list[int] = field(default_factory=list)
    who: str = ""
    first_s: float = 0.0
    last_s: float = 0.0
    times: int = 1
    values: Hashable = ()  # that the text shows beside the other fields
    outcome: Outcome | None = None  # of its transaction

    @property
    def kind(self) -> str:
        return self.action.value[0]

    @property
    def key(self) -> Hashable:
        """What steps must share to be folded."""
        return self.who, self.action, self.topic, self.partition, self.group, self.values

    @property
    def is_routine(self) -> bool:
        return self.action in (Action.LOOKUP, Action.FIRST_FETCH, Action.RESOLVED_ERROR)


class Requests:
    """Turns entries, in the order of their arrival, into steps."""

    def __init__(
        self, entries: list[Entry], test: Activity, logs: Logs, *, is_complete: bool
    ) -> None:
        """`is_complete` says that no entry is missing."""
        self._test, self._outcomes = test, _outcomes(entries, test.aborts)
        self._skips = {(each.lookup, each.where) for each in test.skips.values() if each.offset}
        self._first_fetch = "began to fetch" if is_complete else "was fetching"
        self._logs = logs
        self._connections: dict[str | None, dict[tuple[int, str], int]] = defaultdict(dict)
        # By connection and partition: a fetch session repeats only the offsets that have changed.
        self._positions: dict[tuple[str, str | None, int], int] = {}
        self._written: set[tuple[str | None, int, int]] = set()

    def steps(self, entry: Entry) -> Iterator[Step]:
        name = entry.body.get("transactional_id")
        for step in (*self._effects(entry), *_errors(entry, self._test.resolved)):
            # Clients often share their id, and only their connections tell them apart.
            numbers = self._connections[entry.client_id]
            number = numbers.setdefault((entry.node, entry.connection_id), len(numbers) + 1)
            user = "" if str(entry.principal) == str(ANONYMOUS) else f" as {entry.principal}"
            step.who = f"{client_name(entry)} #{number}{user}"
            if step.action in (Action.WRITE, Action.COMMIT) and entry in self._outcomes:
                step.outcome = self._outcomes[entry]
                step.text += f" with the transactional id {name} ({step.outcome.value})"
            is_own = (entry.ended_s or entry.time_s) >= self._test.began_s
            step.text += rules_text(entry, self._test.earlier_rules if is_own else ())
            step.values = step.values, name, entry.faults
            step.first_s = step.last_s = step.first_s or entry.ended_s or entry.time_s
            yield step

    def _effects(self, entry: Entry) -> Iterable[Step]:
        if entry.api == "Fetch":
            return self._fetches(entry, entry.body)
        is_refused = entry.outcome != "done" or (entry.errors and not entry.failed_parts)
        if is_refused and not entry.results:
            return ()
        match entry.api:
            case "Produce":
                return self._writes(entry, entry.body)
            case "OffsetCommit" | "TxnOffsetCommit":
                return self._commits(entry, entry.body)
            case "ListOffsets" | "OffsetFetch":
                return _lookups(entry, entry.body, self._skips)
            case "ShareFetch" | "ShareAcknowledge":
                return _shares(entry, entry.body)
        return () if entry.errors else _changes(entry, entry.body)

    def _writes(self, entry: Entry, body: Fields) -> Iterator[Step]:
        if body["acks"] == 0:
            for name, index, _ in partitions(entry, body["topic_data"], "partition_data"):
                yield Step(
                    Action.WRITE, f"sent records to {name}-{index} with acks=0", name, values=index
                )
        for topic, index, offset, _, _ in entry.results:
            # A replicated write is stored, and may be fetched, before its response.
            step = Step(
                Action.WRITE, f"wrote to {topic}-{index}", topic, index, first_s=entry.time_s
            )
            if self._measure(step, entry, offset, offset + 1, 0):
                if (topic, index, offset) in self._written:
                    step.text += " at the offsets of an earlier write, as an idempotent retry does"
                    step.values = True
                self._written.add((topic, index, offset))
            yield step

    def _fetches(self, entry: Entry, body: Fields) -> Iterator[Step]:
        is_committed, begun = body["isolation_level"] == 1, []
        for name, index, part in partitions(entry, body["topics"]):
            if (entry.connection_id, name, index) not in self._positions:
                begun.append((name, f"{name}-{index} at {part['fetch_offset']}"))
            self._positions[entry.connection_id, name, index] = part["fetch_offset"]
        if begun:
            level = "read_committed" if is_committed else "read_uncommitted"
            text = f"{self._first_fetch} with {level}: {', '.join(sorted(e for _, e in begun))}"
            yield Step(
                Action.FIRST_FETCH,
                text,
                begun[0][0],
                first_s=entry.time_s,
                values=(is_committed, *begun),
            )
        for topic, index, stable, end, size in entry.results:
            step = Step(Action.READ, f"fetched from {topic}-{index}", topic, index)
            offset = self._positions.get((entry.connection_id, topic, index))
            if size and offset is not None:
                asked = offset, stable if is_committed else end, size
                is_found = self._measure(step, entry, *asked)
                if is_found and self._logs.is_changed(f"{topic}-{index}", *asked):
                    step.span, step.records, step.values = None, None, offset
                    step.text += (
                        f" at offset {offset} (the log has gaps there, as after compaction)"
                    )
            if size:
                yield step
            elif is_committed:
                text = f"cannot read {topic}-{index} from offset {stable} on: a transaction is open"
                yield Step(Action.WAIT, text, topic, index, values=stable)

    def _commits(self, entry: Entry, body: Fields) -> Iterator[Step]:
        for topic, index, part in served(entry, body):
            text = f"committed {topic}-{index} for group {body['group_id']}"
            step = Step(Action.COMMIT, text, group=body["group_id"], values=(topic, index))
            step.commits = [part["committed_offset"]]
            if not self._was_deleted_after(entry, topic):
                step.topic, step.partition = topic, index
            yield step

    def _was_deleted_after(self, entry: Entry, topic: str | None) -> bool:
        return self._test.deleted_s.get(topic or "", 0) >= (entry.ended_s or entry.time_s)

    def _measure(self, step: Step, entry: Entry, offset: int, end: int, size_bytes: int) -> bool:
        """Give a step the offsets and the number of its records. Return False if they are gone."""
        if not self._was_deleted_after(entry, step.topic):
            partition = f"{step.topic}-{step.partition}"
            end, count = self._logs.extent(partition, offset, end, size_bytes)
            if end > offset >= 0:
                step.span, step.records = range(offset, end), count
                step.next_offset = self._logs.after_markers(partition, end)
                return True
        step.text += " (the records are no longer in the log)"
        return False


def _outcomes(entries: list[Entry], timeouts: list[Event]) -> dict[Entry, Outcome]:
    """Return how the transaction of each write and commit has ended: by the first end after it."""
    found: dict[Entry, Outcome] = {}
    next_ends: dict[str, Outcome] = {}
    happened: list[Entry | Event] = [*entries, *timeouts]
    for each in reversed(sorted(happened, key=lambda each: each.time_s)):
        if isinstance(each, Event):
            next_ends[each.transactional_id or ""] = Outcome.TIMED_OUT
        elif name := each.body.get("transactional_id"):
            if (end := _end_by(each)) is not None:
                next_ends[name] = end
            elif _may_have_ended(each) and next_ends.get(name) not in _BY_PRODUCER:
                next_ends.pop(name, None)
            found[each] = next_ends.get(name, Outcome.UNKNOWN)
    return found


def _may_have_ended(entry: Entry) -> bool:
    is_uncertain = entry.outcome != "done" or not _INTERRUPTIONS.isdisjoint(entry.errors)
    return entry.api == "EndTxn" and is_uncertain and not entry.faults


def _end_by(entry: Entry) -> Outcome | None:
    """Return the end that a request gives an open transaction, or None if it leaves that open."""
    if entry.api not in ("EndTxn", "InitProducerId"):
        return None
    body, is_served = entry.body, entry.outcome == "done" and not entry.errors
    # The coordinator has the new producer wait while it aborts the transaction of the old one.
    is_aborting = entry.api == "InitProducerId" and entry.errors == ("CONCURRENT_TRANSACTIONS",)
    if not (is_served or entry.was_carried_out or (is_aborting and not entry.faults)):
        return None
    if entry.api == "EndTxn":
        return Outcome.COMMITTED if body["committed"] else Outcome.ABORTED
    if body.get("keep_prepared_txn"):
        return None
    return Outcome.FENCED if body.get("producer_id", -1) < 0 else Outcome.RESTARTED


def _errors(entry: Entry, resolved: set[tuple[Entry, str]]) -> Iterator[Step]:
    is_waiting = entry.outcome == "pending" and (entry.faults or not entry.api.endswith("Fetch"))
    if not (entry.has_failed or is_waiting):
        return
    group, topics = next(iter(entry.named("group")), None), entry.named("topic")
    for error, names in blamed(entry).items():
        what = " ".join([entry.api, *(names or entry.named("transactional_id"))])
        message = next((f": {m}" for e, _, _, m in entry.failed_parts if m and e == error), "")
        result = _WITHOUT_RESPONSE.get(error, f"failed with {error}{message}")
        if entry.was_carried_out:
            result = f"was carried out, but then {result}"
        elif entry.api == "Produce" and error in UNCERTAIN and not entry.faults:
            result += "; its records may be stored"
        is_missing = error in ("UNKNOWN_TOPIC_OR_PARTITION", "INVALID_TOPIC_EXCEPTION")
        topic = next((each for each in names if each in topics and not is_missing), None)
        step = Step(Action.ERROR, f"{what} on node {entry.node} {result}", topic, group=group)
        step.values = entry.api, *names, entry.node, error, message, entry.was_carried_out
        if (entry, error) in resolved:
            step.action, step.text = Action.RESOLVED_ERROR, f"{step.text} (resolved later)"
        yield step


def _lookups(
    entry: Entry, body: Fields, skips: set[tuple[Entry, tuple[str | None, int]]]
) -> Iterator[Step]:
    found = {(topic, index): offset for topic, index, offset, _, _ in entry.results}
    if entry.api == "ListOffsets":
        for topic, index, part in served(entry, body):
            what = _POSITIONS.get(part["timestamp"], f"the timestamp {part['timestamp']}")
            offset = found.get((topic, index), -1)
            text = f"looked up {what} of {topic}-{index}: {offset if offset >= 0 else 'none'}"
            step = Step(Action.LOOKUP, text, topic, values=(index, part["timestamp"], offset))
            if (entry, (topic, index)) in skips:
                step.action = Action.READ
                step.text += ", and began there, which skipped the earlier offsets"
            yield step
    elif found:
        group = "".join(entry.named("group"))
        listed = (
            f"{t}-{i} {f'at {at}' if at >= 0 else 'has none'}" for (t, i), at in found.items()
        )
        text = f"looked up the committed offsets of group {group}: {', '.join(sorted(listed))}"
        yield Step(Action.LOOKUP, text, group=group, values=entry.results)


def _shares(entry: Entry, body: Fields) -> Iterator[Step]:
    group = body["group_id"]
    for topic, index, part in served(entry, body):
        for batch in part["acknowledgement_batches"]:
            types = batch.get("acknowledge_types", ())
            if verbs := " or ".join(verb for kind, verb in VERBS.items() if kind in types):
                span = range(batch["first_offset"], batch["last_offset"] + 1)
                values = topic, index, frozenset(types)
                text = f"{verbs} records of {topic}-{index} for group {group}"
                yield Step(
                    Action.COMMIT, text, group=group, span=span, first_s=entry.time_s, values=values
                )
    for topic, index, offset, end, delivery in entry.results:
        text = f"acquired records of {topic}-{index} for group {group}, in delivery {delivery}"
        yield Step(Action.READ, text, topic, index, group, range(offset, end), values=delivery)


def _changes(entry: Entry, body: Fields) -> Iterator[Step]:
    name = body.get("transactional_id")
    if entry.api in ("JoinGroup", "SyncGroup", "LeaveGroup") or "GroupHeartbeat" in entry.api:
        for text, values in _membership(entry, body):
            yield Step(Action.MEMBERSHIP, text, group=body["group_id"], values=values)
    elif entry.api == "EndTxn":
        outcome = Outcome.COMMITTED if body["committed"] else Outcome.ABORTED
        text = f"{outcome.value} a transaction of {name}"
        yield Step(Action.END_TRANSACTION, text, outcome=outcome)
    elif entry.api == "InitProducerId" and name:
        yield Step(Action.ADMIN, f"initialized the transactional id {name}", values=entry.api)
    elif entry.api not in _ROUTINE:
        topic, values = min(entry.named("topic"), default=None), (entry.api, repr(body))
        yield Step(Action.ADMIN, f"sent {entry.api} {brief(body)}", topic, values=values)


def _membership(entry: Entry, body: Fields) -> Iterator[tuple[str, Hashable]]:
    group, epoch = f"group {body['group_id']}", body.get("member_epoch", 1)
    if entry.api == "JoinGroup" or epoch == 0:
        about = {
            "subscription": ", ".join(subscription(entry, body))
            or body.get("subscribed_topic_regex"),
            "instance id": body.get("group_instance_id") or body.get("instance_id"),
            "rebalance timeout in ms": body.get("rebalance_timeout_ms"),
            "reason": body.get("reason"),
        }
        yield f"joined {group}{_details(about)}", ("JoinGroup", *about.values())
    if entry.api == "LeaveGroup" or epoch < 0:
        reason = leave_reason(body)
        yield f"left {group}{_details({'reason': reason})}", ("LeaveGroup", reason)
    elif entry.api == "SyncGroup" or entry.results:
        assigned = [*assigned_partitions(entry.embedded), *(each[:2] for each in entry.results[1:])]
        listed = ", ".join(sorted(f"{topic}-{index}" for topic, index in assigned))
        is_cut = len(entry.embedded) == EMBEDDED_BYTES_MAX
        text = f"was assigned {listed or ('its part' if is_cut else 'no partitions')} in {group}"
        yield text, ("SyncGroup", *assigned)


def _details(values: dict[str, Any]) -> str:
    listed = "; ".join(f"{name}: {each}" for name, each in values.items() if each)
    return listed and f" ({listed})"
