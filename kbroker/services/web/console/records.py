"""Reads, tails and exports records. The browser keeps the position between calls."""

import math
from functools import partial
from typing import Annotated, Any, Final, Literal

import trio

from kbroker.client.records.reading import BEGINNING, END, Isolation, offsets_for
from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.operations.parameters import OnlyPartition, Topic
from kbroker.harness.control.operations.records import partitions_of
from kbroker.harness.control.signatures import About
from kbroker.wire.uuids import uuid_text

from .condition import Condition
from .context import ROWS_MAX, Context
from .context import Search as Text
from .held_back import count_held_back
from .outcomes import add_outcomes
from .parts import Selected
from .rows import DETAIL, export_line, table_row
from .scan import SCAN_S, Range, Scan
from .search import Search
from .selector import Selector

CONDITIONS_MAX: Final = 10
EXPORT_CHARACTERS: Final = 4 << 20  # after that, a page of an export ends
TAIL_ROWS_MAX: Final = 200

At = Annotated[int | None, About("an offset, or a time in milliseconds")]
Start = Annotated[Literal["newest", "oldest", "offset", "time"], About("where to begin")]
Uncommitted = Annotated[bool, About("include open and aborted transactions")]
Rest = Annotated[list[object] | None, About("the `rest` of the previous page")]
Where = Annotated[list[str] | None, About("the field, operator and operand of each condition")]
ShowsHex = Annotated[bool, About("the page shows text in hex too")]
Undecided = Annotated[
    list[object] | None, About("the partition and offset of each row whose transaction was open")
]
Partition = Annotated[int, About("the partition")]
Offset = Annotated[int, About("the offset")]


async def read(
    context: Context,
    topic: Topic,
    partition: OnlyPartition = None,
    start: Start = "newest",
    at: At = None,
    search: Text = "",
    where: Where = None,
    shows_hex: ShowsHex = False,
    uncommitted: Uncommitted = False,
    rest: Rest = None,
) -> Fields:
    """Read a page of records: backwards from the newest, or else forwards."""
    selector = _selector(context, search, where, shows_hex)
    scan = _scan(context, topic, selector, ROWS_MAX, uncommitted, is_backward=start == "newest")
    topic_id, logs, unstable = await _logs(context, scan, partition)
    held_back = await count_held_back(context.cluster, topic, unstable) if rest is None else None
    ranges = (
        await _seek(scan, list(logs.values()), start, at) if rest is None else _resume(logs, rest)
    )
    rows, left = await scan.page(ranges)
    if uncommitted:
        await add_outcomes(context, topic, rows)
    ends = [(each.partition, each.end) for each in logs.values()]
    return {
        "topic_id": topic_id,
        "rows": rows,
        "ends": ends,
        "has_undecoded": selector.has_undecoded,
        "deleted": sum(each.start for each in logs.values()),
        "held_back": held_back,
        "uncompared": selector.count_uncompared(left),
        "has_skipped": selector.has_skipped,
        **_progress(ranges, left),
    }


async def export(
    context: Context,
    topic: Topic,
    partition: OnlyPartition = None,
    start: Start = "oldest",
    at: At = None,
    search: Text = "",
    where: Where = None,
    shows_hex: ShowsHex = False,
    uncommitted: Uncommitted = False,
    rest: Rest = None,
) -> Fields:
    """Read the next lines of an export, which has each partition's records in their order."""
    selector = _selector(context, search, where, shows_hex)
    scan = _scan(context, topic, selector, ROWS_MAX, uncommitted, is_backward=False)
    topic_id, logs, unstable = await _logs(context, scan, partition)
    held_back = await count_held_back(context.cluster, topic, unstable) if rest is None else None
    ranges = (
        await _seek(scan, list(logs.values()), start, at) if rest is None else _resume(logs, rest)
    )
    lines: list[str] = []
    size, deadline = 0, trio.current_time() + SCAN_S

    async def take(found: Selected) -> bool:
        nonlocal size
        lines.append(await found.compute(export_line))
        size += len(lines[-1])
        return size < EXPORT_CHARACTERS

    left = [each for each in ranges if each.start < each.end]
    while left and size < EXPORT_CHARACTERS and trio.current_time() < deadline:
        offset, _ = await scan.read(left[0], take, deadline)
        left[:1] = [left[0]._replace(start=offset)] if offset < left[0].end else []
    if selector.has_undecoded:
        context.warnings.append("Some records cannot be decoded, and were treated as bytes.")
    return {
        "topic_id": topic_id,
        "lines": lines,
        "held_back": held_back,
        "uncompared": selector.count_uncompared(left),
        "has_skipped": selector.has_skipped,
        **_progress(ranges, left),
    }


async def tail(
    context: Context,
    topic: Topic,
    ends: Annotated[list[object], About("the `ends` of the previous call")],
    partition: OnlyPartition = None,
    search: Text = "",
    where: Where = None,
    shows_hex: ShowsHex = False,
    uncommitted: Uncommitted = False,
    undecided: Undecided = None,
) -> Fields:
    """Read the newest records after `ends`. Offsets that do not fit are counted as `skipped`.

    If `topic_id` has changed or the log `is_rewound`, the earlier rows and `ends` no longer hold.
    """
    seen = {index: end for index, end in checked_rows(ends, 2, "ends")}
    selector = _selector(context, search, where, shows_hex)
    scan = _scan(context, topic, selector, TAIL_ROWS_MAX, uncommitted, is_backward=True)
    topic_id, logs, unstable = await _logs(context, scan, partition)
    is_rewound = any(seen.get(index, 0) > end for index, _, end in logs.values())
    ranges = [
        Range(index, max(first, seen.get(index, 0)), end) for index, first, end in logs.values()
    ]
    seen |= {index: end for index, _, end in logs.values()}
    rows, left = await scan.page(ranges)
    earlier: list[Fields] = [
        {"partition": index, "offset": offset}
        for index, offset in checked_rows(undecided or [], 2, "undecided")
        if index in logs and logs[index].start <= offset < logs[index].end
    ]
    if uncommitted:
        await add_outcomes(context, topic, rows + earlier)
    return {
        "topic_id": topic_id,
        "rows": rows,
        "outcomes": earlier,
        "ends": [*seen.items()],
        "is_rewound": is_rewound,
        "skipped": sum(r.end - r.start for r in left),
        "held_back": await count_held_back(context.cluster, topic, unstable),
        "uncompared": selector.count_uncompared(left),
        "has_skipped": selector.has_skipped,
    }


async def detail(context: Context, topic: Topic, partition: Partition, offset: Offset) -> Fields:
    """Read one record for its page."""
    found = await find(context, topic, partition, offset)
    row = await found.compute(partial(table_row, DETAIL))
    await add_outcomes(context, topic, [row])
    return row


async def line(context: Context, topic: Topic, partition: Partition, offset: Offset) -> Fields:
    """Read all of one record, as the line of an export."""
    found = await find(context, topic, partition, offset)
    return {"line": await found.compute(export_line)}


async def find(context: Context, topic: Topic, partition: Partition, offset: Offset) -> Selected:
    """Read and decode one record. Raises ControlError if there is none at that offset."""
    taken: list[Selected] = []

    async def take(found: Selected) -> bool:
        taken.append(found)
        return False

    scan = _scan(context, topic, Selector(context.decode), 1, uncommitted=True, is_backward=False)
    await partitions_of(context.cluster, topic, partition)
    await scan.read(Range(partition, offset, offset + 1), take, math.inf)
    if not taken:
        raise ControlError(f"Partition {topic}-{partition} has no record at offset {offset}.")
    return taken[0]


def checked_rows(rows: list[Any], width: int, name: str) -> list[list[int]]:
    """Return `rows`. Raises InvalidArgument unless each is a list of `width` offsets."""
    for row in rows:
        is_row = isinstance(row, list) and len(row) == width
        if not is_row or not all(type(each) is int and 0 <= each < 2**63 for each in row):
            raise InvalidArgument(f"Each item of {name} must be a list of {width} whole numbers.")
    return rows


def _selector(context: Context, search: str, where: list[str] | None, shows_hex: bool) -> Selector:
    where = where or []
    if len(where) % 3 or len(where) > 3 * CONDITIONS_MAX:
        raise InvalidArgument(
            f"where must be [field, operator, operand, ...], for up to {CONDITIONS_MAX} conditions."
        )
    conditions = [Condition(*where[at : at + 3]) for at in range(0, len(where), 3)]
    return Selector(context.decode, Search(search) if search else None, conditions, shows_hex)


def _resume(logs: dict[int, Range], rest: list[object]) -> list[Range]:
    return [
        Range(index, max(first, logs[index].start), min(end, logs[index].end))
        for index, first, end in checked_rows(rest, 3, "rest")
        if index in logs
    ]


def _progress(ranges: list[Range], left: list[Range]) -> Fields:
    """Return where the next call goes on, and how many offsets this one has read and left."""
    before, unread = (sum(max(0, r.end - r.start) for r in each) for each in (ranges, left))
    return {"rest": left, "read": before - unread, "unread": unread}


def _scan(
    context: Context,
    topic: str,
    selector: Selector,
    limit: int,
    uncommitted: bool,
    *,
    is_backward: bool,
) -> Scan:
    return Scan(
        cluster=context.cluster,
        topic=topic,
        isolation=Isolation.READ_UNCOMMITTED if uncommitted else Isolation.READ_COMMITTED,
        is_backward=is_backward,
        limit=limit,
        selector=selector,
        warn=context.warnings.append,
    )


async def _logs(
    context: Context, scan: Scan, partition: int | None
) -> tuple[str, dict[int, Range], list[Range]]:
    """Return the topic id, the readable offsets of the wanted partitions, and those held back."""
    cluster = context.cluster
    wanted = await partitions_of(cluster, scan.topic, partition)
    topic_id = uuid_text(cluster.topics[scan.topic].topic_id)
    led = [each for each in wanted if cluster.has_leader(*each)]
    if len(led) < len(wanted):
        context.warnings.append(
            f"Left out for lack of a leader: {len(wanted) - len(led)} partitions."
        )
    # The high watermarks come first, or a record written in between would seem to be held back.
    ends = highs = await offsets_for(cluster, dict.fromkeys(led, END), Isolation.READ_UNCOMMITTED)
    if scan.isolation is Isolation.READ_COMMITTED:
        ends = highs | await offsets_for(cluster, {e: END for e in led if highs[e]}, scan.isolation)
    starts = await offsets_for(cluster, {each: BEGINNING for each in led if ends[each]})
    logs = {each[1]: Range(each[1], starts.get(each, 0), ends[each]) for each in led}
    unstable = [Range(each[1], ends[each], highs[each]) for each in led if ends[each] < highs[each]]
    return topic_id, logs, unstable


async def _seek(scan: Scan, logs: list[Range], start: str, at: int | None) -> list[Range]:
    if start in ("newest", "oldest"):
        return logs
    if at is None:
        raise InvalidArgument(f"Enter the {start} to begin at.")
    if start == "offset":
        return [each._replace(start=max(each.start, at)) for each in logs]
    filled = {(scan.topic, each.partition): each for each in logs if each.start < each.end}
    found = await offsets_for(scan.cluster, dict.fromkeys(filled, at), scan.isolation)
    return [each._replace(start=found[where]) for where, each in filled.items()]
