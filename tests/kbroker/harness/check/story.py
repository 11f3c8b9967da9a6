"""Feeds a checker with events one millisecond apart, and answers its questions about logs."""

from kbroker.harness.check.checker import Checker
from kbroker.harness.check.events import (
    NO_OFFSET,
    CommitFailed,
    Committed,
    Origin,
    Place,
    Served,
    Written,
    pack,
    unpack,
)
from kbroker.harness.check.logs import LogBatch, LogPart, LogQuestion
from kbroker.storage.record.builder import NewRecord, build_batch

ORDERS = Place("orders", 0, b"id")
OTHER = Place("orders", 1, b"id")
PRODUCER_FIELDS = ("producer_id", "producer_epoch", "base_sequence")


class Story:
    def __init__(self, rule, allowances=()):
        self.checker = Checker(allowances)
        self.now_s = 0.0
        self.log = [LogBatch(offset, offset) for offset in range(10)]  # of every partition
        self.listener = ""  # of the next events
        self._rule = rule

    def tell(self, kind, *values, client="app", software="", connection="a", faults=(), **fields):
        self.wait(0.001)
        by = Origin(self.now_s, client, software, connection, *fields.pop("request", ()))
        event = kind(by._replace(listener=self.listener), *values, **fields)
        self.checker.feed(unpack(pack(event), faults))

    def wait(self, seconds):
        self.now_s += seconds
        self.checker.pass_time(self.now_s)

    def write(self, records, offset=NO_OFFSET, failure=None, *, place=ORDERS, **options):
        """`records` are words of KEY:VALUE@TIMESTAMP, in which only the value is required."""
        made = []
        for word in records.split():
            content, _, timestamp = word.partition("@")
            key, _, value = content.rpartition(":")
            made.append(NewRecord(int(timestamp or 1), key.encode() or None, value.encode()))
        producer = {name: options.pop(name, -1) for name in PRODUCER_FIELDS}
        content = bytes(build_batch(made, **producer))
        arrived_s = options.pop("arrived_s", self.now_s + 0.0005)
        self.tell(Written, place, content, arrived_s, offset, failure, **options)

    def commit(self, offset, previous=NO_OFFSET, *, member="m", place=ORDERS, **options):
        self.tell(Committed, options.pop("group", "g"), member, place, offset, previous, **options)

    def fail_commit(self, offset, *, member="m", place=ORDERS, group="g", **options):
        self.tell(CommitFailed, group, member, place, offset, "UNKNOWN_MEMBER_ID", **options)

    def serve(self, offset, next_offset, *, place=ORDERS, markers=0, **options):
        """Send a consumer the records up to `next_offset`, of which the last may be markers."""
        end = next_offset - markers
        extent = (next_offset, end - offset, end)
        self.tell(Served, place, offset, options.pop("end_offset", 10), False, *extent, **options)

    def outcome(self, *, is_final=True):
        self.wait(0)
        while self.checker.questions:
            if finding := self._answer(self.checker.questions.popleft()):
                self.checker.add(finding)
        final = map(self._answer, self.checker.final_claims() if is_final else ())
        return self.checker.outcome(filter(None, final))

    def findings(self, **options):
        return [each for each in self.outcome(**options).findings if each.rule == self._rule]

    def levels(self, **options):
        return [each.level for each in self.findings(**options)]

    def _answer(self, claim):
        if not isinstance(claim, LogQuestion):
            return claim
        end = self.log[-1].last_offset + 1
        return claim.judge(
            [
                LogPart(
                    end, [b for b in self.log if b.last_offset >= start and b.base_offset < stop]
                )
                for _, start, stop in claim.spans
            ]
        )
