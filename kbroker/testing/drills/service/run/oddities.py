"""Makes the unusual input of a round."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING, Final

from kbroker.harness.control.seed import Gap, Transaction
from kbroker.testing.drills.service.seed.inputs import NO_POSITION, Input, in_batches, visible
from kbroker.testing.drills.service.troubles.cells import BACKLOG_COPIES, BAD_RECORDS, Oddity

from .moments import Unreached

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.client.cluster import TopicPartition
    from kbroker.testing.drills.service.judge.ledger import Page
    from kbroker.testing.drills.service.seed.inputs import Portions

    from .session import Session

BAD_KEY: Final = b"kbroker-drill"  # no key of the seed, whose state a tombstone would delete
UNREADABLE: Final = b"\xff\xfe\x00\x80 kbroker-drill {"  # no UTF-8, JSON or framed Avro
WRITE_MAX: Final = 50_000  # records of a backlog at a time
GAP_OFFSETS: Final = 5
_VALUES: Final = {
    Oddity.EMPTY_VALUE: b"",
    Oddity.TOMBSTONE: None,
    Oddity.UNREADABLE: UNREADABLE,
    Oddity.EMPTY_OBJECT: b"{}",
}


async def with_oddity(session: Session, oddity: Oddity, page: Page, given: Portions) -> Portions:
    """Return the portions of a round with its unusual records among them. Raises Unreached."""
    rest = [*given.during, *given.meanwhile]
    if oddity in BAD_RECORDS:
        bad = await _bad_record(session, page, rest, _VALUES[oddity])
        return given._replace(during=[bad, *rest], meanwhile=[])
    if oddity is Oddity.GAPS:
        return given._replace(during=[*_with_gaps(rest)], meanwhile=[])
    if oddity is Oddity.TRANSACTIONS:
        transactions = _in_transactions([*rest, *given.after], is_committed=True)
        return given._replace(during=transactions, meanwhile=[], after=[])
    if oddity is Oddity.ABORTED:
        aborted = session.open_page(is_aborted=True).copy.inputs
        half = len(aborted) // 2
        during = [
            *_in_transactions(aborted[:half], is_committed=False),
            *_in_transactions(given.during, is_committed=True),
            *_in_transactions(aborted[half:], is_committed=False),
            *_in_transactions(given.meanwhile, is_committed=True),
        ]
        return given._replace(during=during, meanwhile=[])
    return given


def bad_partition(oddity: Oddity, portions: Portions) -> TopicPartition | None:
    """Return the partition of the bad record in the portions that `with_oddity` has returned."""
    if oddity not in BAD_RECORDS:
        return None
    bad = portions.during[0]
    return bad.topic, visible([bad.entry])[0].partition or 0


async def write_backlog(session: Session) -> list[Page]:
    """Write many copies at once. Their results are judged only if their ids tell them apart."""
    is_judged = session.ledger.separates_copies
    pages = [session.open_page(is_judged=is_judged) for _ in range(BACKLOG_COPIES)]
    inputs = [each._replace(first=NO_POSITION) for page in pages for each in page.copy.inputs]
    inputs[: len(pages[0].copy.inputs)] = pages[0].copy.inputs  # only these can have a story
    for start in range(0, len(inputs), WRITE_MAX):
        await session.feed(pages[0], inputs[start : start + WRITE_MAX])
    return pages


async def _bad_record(
    session: Session, page: Page, rest: Sequence[Input], value: bytes | None
) -> Input:
    """Return a record with this value that goes right before the next one of its partition."""
    following = next((each for each in rest if each.positions), None)
    if following is None:
        raise Unreached("the seed has too few records")
    record, key, registry = visible([following.entry])[0], None, session.stage.hub.registry
    if registry is not None:  # only the value should be bad, so the key gets a schema
        key = await registry.other_key(record.key, {each.key for each in page.copy.records})
    return Input(following.topic, record._replace(key=key or BAD_KEY, value=value), NO_POSITION)


def _with_gaps(inputs: Sequence[Input]) -> Iterator[Input]:
    """Put a gap before the first record of each batch, in the partition of that record."""
    for batch in in_batches(inputs):
        for record in visible([batch[0].entry])[:1]:
            yield Input(batch[0].topic, Gap(GAP_OFFSETS, record.partition or 0), NO_POSITION)
        yield from batch


def _in_transactions(inputs: Sequence[Input], *, is_committed: bool) -> list[Input]:
    runs = (list(of_topic) for _, of_topic in groupby(inputs, lambda each: each.topic))
    return [
        run[0]._replace(entry=Transaction(is_committed, visible(each.entry for each in run), 0))
        for run in runs
    ]
