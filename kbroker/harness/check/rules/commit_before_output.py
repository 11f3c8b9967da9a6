"""A group commits its input while the output for it is still unacknowledged.

A correct application also commits while output for later input is in flight, so the rule checks
only commits that cover everything the group has fetched. A producer that creates records after such
a commit is taken for an outbox relay or a periodic writer, whose writes overlap commits only by
chance.
"""

from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING, Final

from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.libraries import LIBRARIES
from kbroker.harness.check.pipelines import LATE_S, PipelineRule

if TYPE_CHECKING:
    from kbroker.harness.check.events import ClientKey, Written
    from kbroker.harness.check.findings import CheckFinding
    from kbroker.harness.check.pipelines import Round, Source
    from kbroker.harness.check.rule import Table

OUTPUTS_MAX: Final = 1000
TICK_S: Final = 0.001  # timestamps are rounded down to this


@dataclass(slots=True)
class _Output:
    """The state of one client's writes to one topic, relative to the commits of its input."""

    source: Source | None  # None if they are not known to be the output of a group
    connection: str = ""  # of the last write, unless that has failed
    has_rivals: bool = False  # whether more than one producer has written it
    failed_s: float = inf  # when the first of the writes that are yet to be retried arrived
    passed_s: float = -inf  # when the last write ended that a commit had passed
    passed: int = 0  # writes that a commit has passed
    later: int = 0  # writes that seem to be made after the commit, and may have been queued before
    finding: CheckFinding | None = None


class CommitBeforeOutput(PipelineRule):
    NAME = "commit-before-output"

    def __init__(self) -> None:
        super().__init__()
        self._outputs: Table[tuple[ClientKey, str], _Output] = self.table("producers", OUTPUTS_MAX)

    def on_written(self, write: Written) -> None:
        self.note_connection(write)
        if write.transactional_id is not None or write.acks == 0:
            return
        key = (write.by.client, write.place.topic)
        output = self._outputs.put(key, self._outputs.get(key) or _Output(self.source_of(write)))
        if output.source is None:
            return
        if write.failure is not None:
            output.connection, output.failed_s = "", min(output.failed_s, write.arrived_s)
            return
        output.has_rivals |= output.connection not in ("", write.by.connection)
        output.connection = write.by.connection
        self._judge(write, output, output.source)
        output.failed_s = inf

    def _judge(self, write: Written, output: _Output, source: Source) -> None:
        last = source.round_at(write.arrived_s)
        if source.busy_since_s <= write.arrived_s or last is None:
            return  # it may be for input that is still uncommitted
        created_s = write.batch.header.base_timestamp / 1000 - write.epoch_s
        starts_s = (write.arrived_s, output.failed_s, created_s + TICK_S, created_s)
        start_s = max((each for each in starts_s if each <= last.end_s), default=-inf)
        if start_s < last.start_s:
            is_later = created_s > last.end_s
            output.later += is_later
            is_unprompted = write.arrived_s > max(last.end_s, output.passed_s) + LATE_S
            if is_unprompted or (is_later and not LIBRARIES[write.by.library].restamps_retries):
                output.source = None  # it also writes without any input
        elif write.by.time_s > last.end_s:
            output.passed_s = write.by.time_s
            output.passed += 1
            # After a new start, it may be the write of a predecessor.
            is_inherited = start_s < source.resumed_s <= last.end_s
            if output.finding is None and not is_inherited and _is_evidence(output, source, last):
                # Within a tick of the commit, the record may also have been made after it.
                was_queued = min(write.arrived_s, output.failed_s, created_s + TICK_S) <= last.end_s
                output.finding = self._finding(write, source, last, was_queued=was_queued)

    def verdicts(self) -> list[CheckFinding]:
        return [
            each.finding
            for each in self._outputs.values()
            if each.source and each.finding and each.passed > each.later
        ]

    def _finding(
        self, write: Written, source: Source, passed: Round, *, was_queued: bool
    ) -> CheckFinding | None:
        """Report that input was committed before its output, `write`, was acknowledged.

        Returns the finding, or None if `write` may be the output of another consumer.
        """
        if any(each is not source for each in self.busy_sources(write)):
            return None
        commit = passed.commit
        if was_queued and not LIBRARIES[commit.by.library].commits_during_waits:
            fix = f"{advice(write.by, 'flush')} before you commit"
        else:
            fix = "commit only after the output is acknowledged"
        # A request does not show whether the application or its library has made the commit.
        fix += f"; if the consumer commits automatically, {advice(commit.by, 'no_auto_commit')}"
        return self.finding(
            "warning",
            write.by,
            commit.place,
            f"Group {commit.group} committed offset {commit.offset} of {commit.place} before its "
            f"output to {write.place} was acknowledged, so a crash or a failed write at that "
            "moment loses the output, unless an outbox keeps it.",
            f"Client {client_text(write.by)} had not finished that write, and the group had no "
            "other input left.",
            fix,
            group=commit.group,
            offsets=(commit.offset,),
        )


def _is_evidence(output: _Output, source: Source, last: Round) -> bool:
    """Return True if the offset commit in `last` is a mistake when output is still in flight."""
    commit = last.commit
    # A former owner may still be writing output for input that its successor has committed.
    may_be_zombie = (output.has_rivals or len(source.services) > 1) and source.reread_s > -inf
    is_progress = commit.offset > commit.previous and commit.transactional_id is None
    return is_progress and not may_be_zombie
