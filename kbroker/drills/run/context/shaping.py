"""Lets a fault choose how some input records are grouped into batches and transactions."""

from itertools import accumulate, groupby
from typing import TYPE_CHECKING, Final

from kbroker.client.record_json.forms import GivenRecord
from kbroker.drills.faults.context import Extra, Run, Unreached
from kbroker.drills.seed.inputs import NO_POSITION, Input, visible

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.run.system.live_system import LiveSystem
    from kbroker.harness.control.entries import Entry

# Of a run, unless its first record is larger, so that any batch of it is within the topic's limit.
RUN_BYTES_MAX: Final = 128 << 10
RECORD_BYTES: Final = 256  # counted for each record besides its content, for headers to be added


def reshaped(
    live: LiveSystem, inputs: Sequence[Input], shape: Callable[[Run], Iterable[Entry | Extra]]
) -> tuple[Run, list[Input], list[Input]]:
    """Let `shape` put input records into batches or transactions.

    It gets the longest run of consecutive ungrouped records for one topic. Returns that run, the
    changed inputs, and extra inputs to write after the fault. Raises Unreached if all records are
    already grouped.
    """
    span = _longest_run(inputs)
    topic, _, position = inputs[span.start]
    records = visible(inputs[at].entry for at in span)

    def records_in(page: Page) -> list[GivenRecord]:
        return visible(each.entry for each in page.copy.inputs if each.topic == topic)

    partitions = {each.partition or 0 for each in records}
    run = Run(
        topic,
        records,
        ends={each: live.reading.offsets.ends.get((topic, each), 0) for each in partitions},
        is_next=all(each.topic != topic for each in inputs[: span.start]),
        aborted=lambda: records_in(live.open_page(is_aborted=True))[: len(records)],
        unjudged=lambda: records_in(live.open_page(is_judged=False)),
    )
    new: list[Input] = []
    late: list[Input] = []
    for each in shape(run):
        if isinstance(each, Extra):
            (late if each.is_late else new).append(Input(topic, each.entry, NO_POSITION))
        else:
            new.append(Input(topic, each, position))
            position = new[-1].positions.stop
    assert position == inputs[span[-1]].positions.stop, "a shape has each record of its run once"
    return run, [*inputs[: span.start], *new, *inputs[span.stop :]], late


def _longest_run(inputs: Sequence[Input]) -> range:
    """Return the indexes of the longest run of consecutive plain records for one topic.

    Plain records are from the user's sample input, and in no explicit batch or transaction.
    """

    def topic_if_plain(at: int) -> str:
        topic, entry, first = inputs[at]
        return topic if isinstance(entry, GivenRecord) and first != NO_POSITION else ""

    runs = [list(alike) for topic, alike in groupby(range(len(inputs)), topic_if_plain) if topic]
    if not runs:
        raise Unreached("the seed has too few records outside batches and transactions")
    longest = max(runs, key=len)
    sizes = accumulate(map(_size, visible(inputs[at].entry for at in longest)))
    return range(longest[0], longest[0] + max(sum(each <= RUN_BYTES_MAX for each in sizes), 1))


def _size(record: GivenRecord) -> int:
    parts = (record.key, record.value, *(value for _, value in record.headers))
    return RECORD_BYTES + sum(len(each or b"") for each in parts)
