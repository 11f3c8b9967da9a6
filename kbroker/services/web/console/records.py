"""Reads, tails and produces records. The browser keeps the position between calls."""

from typing import Annotated, Any, Final, Literal

from kbroker.client.record_json.forms import SchemaContext
from kbroker.client.record_json.notes import Notes
from kbroker.client.records.reading import BEGINNING, END, Isolation, offsets_for
from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.operations.parameters import OnlyPartition, Topic
from kbroker.harness.control.operations.records import partitions_of
from kbroker.harness.control.operations.writing import write_records
from kbroker.harness.control.seed import parse_given
from kbroker.harness.control.signatures import About

from .context import ROWS_MAX, Context, Search
from .outcomes import add_outcomes
from .rows import DETAIL, PREVIEW, Selector
from .scan import Range, Scan
from .topics import parse_pairs

TAIL_ROWS_MAX: Final = 200

At = Annotated[int | None, About("an offset, or a time in milliseconds")]
Start = Annotated[Literal["newest", "oldest", "offset", "time"], About("where to begin")]
Uncommitted = Annotated[bool, About("include open and aborted transactions")]


async def read(
    context: Context,
    topic: Topic,
    partition: OnlyPartition = None,
    start: Start = "newest",
    at: At = None,
    search: Search = "",
    uncommitted: Uncommitted = False,
    rest: Annotated[list[object] | None, About("the `rest` of the previous page")] = None,
) -> Fields:
    """Read a page of records: backwards from the newest, or else forwards."""
    selector = Selector(PREVIEW, context.decode, search)
    scan = _scan(context, topic, selector, ROWS_MAX, uncommitted, is_backward=start == "newest")
    logs = await _logs(context, scan, partition)
    if rest is None:
        ranges = await _seek(scan, list(logs.values()), start, at)
    else:
        ranges = [
            Range(index, max(first, logs[index].start), min(end, logs[index].end))
            for index, first, end in checked_rows(rest, 3, "rest")
            if index in logs
        ]
    rows, left = await scan.page(ranges)
    if uncommitted:
        await add_outcomes(context, topic, rows)
    return {"rows": rows, "rest": left, "ends": [(r.partition, r.end) for r in logs.values()]}


async def tail(
    context: Context,
    topic: Topic,
    ends: Annotated[list[object], About("the `ends` of the previous call")],
    partition: OnlyPartition = None,
    search: Search = "",
    uncommitted: Uncommitted = False,
) -> Fields:
    """Read the newest records after `ends`. Offsets that do not fit are counted as `skipped`."""
    seen = {index: end for index, end in checked_rows(ends, 2, "ends")}
    selector = Selector(PREVIEW, context.decode, search)
    scan = _scan(context, topic, selector, TAIL_ROWS_MAX, uncommitted, is_backward=True)
    ranges = []
    for index, first, end in (await _logs(context, scan, partition)).values():
        position = seen.get(index, first)
        # A position after the end belongs to a topic that has been deleted and created again.
        ranges.append(Range(index, position if first <= position <= end else first, end))
        seen[index] = end
    rows, left = await scan.page(ranges)
    if uncommitted:
        await add_outcomes(context, topic, rows)
    return {"rows": rows, "ends": [*seen.items()], "skipped": sum(r.end - r.start for r in left)}


async def detail(
    context: Context,
    topic: Topic,
    partition: Annotated[int, About("the partition")],
    offset: Annotated[int, About("the offset")],
) -> Fields:
    """Read one record."""
    selector = Selector(DETAIL, context.decode)
    scan = _scan(context, topic, selector, 1, uncommitted=True, is_backward=False)
    await partitions_of(context.cluster, topic, partition)
    rows, _ = await scan.page([Range(partition, offset, offset + 1)])
    if not rows:
        raise ControlError(f"Partition {topic}-{partition} has no record at offset {offset}.")
    await add_outcomes(context, topic, rows)
    return rows[0]


async def produce(
    context: Context,
    topic: Topic,
    record: Annotated[list[object], About("[key, value], each as in a seed file")],
    headers: Annotated[str, About("lines of NAME=VALUE")] = "",
    partition: OnlyPartition = None,
    key_subject: Annotated[str | None, About("the key is JSON for this subject")] = None,
    key_message: Annotated[str | None, About("the key's Protobuf message")] = None,
    value_subject: Annotated[str | None, About("the value is JSON for this subject")] = None,
    value_message: Annotated[str | None, About("the value's Protobuf message")] = None,
) -> None:
    """Write one record to a topic that exists."""
    if len(record) != 2:
        raise InvalidArgument("record must be [key, value].")
    fields = {"key": record[0], "value": record[1], "headers": parse_pairs(headers, "header")}
    fields |= {"key_subject": key_subject, "key_message": key_message, "partition": partition}
    fields |= {"value_subject": value_subject, "value_message": value_message}
    schemas = SchemaContext(topic, context.encode is not None)
    given = parse_given(fields, "The record", schemas, Notes())
    if given.unencoded:
        if context.encode is None:
            raise ControlError("A subject needs --registry, or kbroker console --registry-url URL.")
        (given,) = await context.encode([given])
    await partitions_of(context.cluster, topic, partition)
    await write_records(context.cluster, topic, [given])


def checked_rows(rows: list[Any], width: int, name: str) -> list[list[int]]:
    """Return `rows`. Raises InvalidArgument unless each is a list of `width` offsets."""
    for row in rows:
        is_row = isinstance(row, list) and len(row) == width
        if not is_row or not all(type(each) is int and 0 <= each < 2**63 for each in row):
            raise InvalidArgument(f"Each item of {name} must be a list of {width} whole numbers.")
    return rows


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
        select=selector.select,
        warn=context.warnings.append,
    )


async def _logs(context: Context, scan: Scan, partition: int | None) -> dict[int, Range]:
    """Return the readable offsets of each wanted partition that has a leader."""
    cluster = context.cluster
    wanted = await partitions_of(cluster, scan.topic, partition)
    led = [each for each in wanted if cluster.has_leader(*each)]
    if len(led) < len(wanted):
        context.warnings.append(
            f"Left out for lack of a leader: {len(wanted) - len(led)} partitions."
        )
    ends = await offsets_for(cluster, dict.fromkeys(led, END), scan.isolation)
    starts = await offsets_for(cluster, {each: BEGINNING for each in led if ends[each]})
    return {each[1]: Range(each[1], starts.get(each, 0), ends[each]) for each in led}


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
