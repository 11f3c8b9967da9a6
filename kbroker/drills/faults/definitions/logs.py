"""Faults that store the input in each form that a Kafka log allows, such as compacted batches.

The bytes are stored as control/batches.py encodes them, so Apache Kafka would serve the same. See
Kafka's DefaultRecordBatch for the format, and Cleaner and MemoryRecords.filterTo for compaction.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.context import Extra, Unreached
from kbroker.drills.faults.fault import (
    MAY_DROP,
    MAY_REPLAY,
    MAY_STOP,
    OTHER_RESULTS,
    OUTAGE_S,
    CallFault,
    Concerns,
    Does,
    Exemption,
    Fault,
    Need,
    Pairing,
    Target,
    Timing,
)
from kbroker.drills.faults.moments import Phase, Site
from kbroker.drills.faults.sizes import Size, Unit
from kbroker.harness.control.batches import RAW_SNAPPY, Batch
from kbroker.harness.control.rules import Effect

from . import calls
from .changes import OUTSIDE_SHARE_GROUPS
from .inputs import BAD_RECORDS_MAX, FROM_A_TOPIC, FROM_ANY_PRODUCER, OF_BAD_RECORD, unusual_input

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.drills.faults.context import Context, Run
    from kbroker.drills.faults.fault import ScenarioView
    from kbroker.drills.faults.moments import CallMoment
    from kbroker.harness.control.entries import Entry

type Shape = Callable[[Context, Run], Iterable[Entry | Extra]]

PIECES: Final = 3
BATCH_BYTES_MAX: Final = 1_048_588  # the default of message.max.bytes
DAY_MS: Final = 24 * 3600 * 1000  # also the default of delete.retention.ms
OLD_MS: Final = 3 * DAY_MS  # within the default retention
FUTURE_MS: Final = 55 * 60 * 1000  # within the default of message.timestamp.after.max.ms
REMOVED: Final = Size("offsets", Unit.OFFSETS, 3, (1, 100, 10_000))
SKIPPED: Final = Size("offsets", Unit.OFFSETS, 100, (1, 10_000, 1_000_000))
IN_A_ROW: Final = Size("repeated", Unit.TIMES, 2, (1, 30, 1000))
BOUNDARY: Final = Size("offset", Unit.OFFSETS, 2**32, (2**31,))
ODD_HEADERS: Final = [
    ("kbroker-null", None),
    ("kbroker-empty", b""),
    ("kbroker-twice", b"1"),
    ("kbroker-twice", b"2"),
    ("kbroker-binary", b"\xff\x00\x80"),
    ("kbroker-\u00fc\u20ac", b"1"),
]
_COMPACTED: Final = "the service lags behind the compaction of its input"
# A service that works by event time may drop records with such times, count them in other windows,
# or stop at them.
_OF_TIMES: Final = Exemption.STOPS | MAY_DROP | MAY_REPLAY


def pieces(records: list[GivenRecord]) -> list[list[GivenRecord]]:
    """Split records into `PIECES` consecutive lists, or fewer if there are too few records."""
    size = len(records)
    found = (records[size * at // PIECES : size * (at + 1) // PIECES] for at in range(PIECES))
    return [each for each in found if each]


def _goes_with(scenario: ScenarioView) -> bool:
    """Return True if the scenario's other faults can be combined with an unusual log format.

    At a fetch, they may only shorten or delay it. Elsewhere, they must restart the service or
    have no `action`.
    """
    if scenario.moment.callee is Site.FETCH:
        of_call = scenario.of(Target.CALL)
        is_of_size = of_call is not None and of_call.plain in (calls.SHORT, calls.DELAYED)
        return is_of_size and not scenario.has_action
    return scenario.does(Does.RESTART) or not scenario.has_action


def at_fetches(*others: Fault) -> Callable[[CallMoment, Fault], bool]:
    return lambda moment, other: calls.at_work(moment) and other in others


def shaped(
    name: str,
    clause: str,
    in_production: str,
    shape: Shape,
    *sizes: Size,
    exemptions: Exemption = Exemption.NOTHING,
    promise: float = 1.0,
    is_absorbed: bool = False,
) -> Fault:
    """Return a fault that stores the input as the batches or transactions that `shape` builds.

    By default, every consumer must handle such input correctly.
    """

    async def prepare(context: Context) -> None:
        context.feed.reshape(lambda run: shape(context, run))

    return unusual_input(
        name=name,
        clause=clause,
        manual=f"{clause[0].upper()}{clause[1:]}.",
        in_production=in_production,
        at=(Site.IDLE, Site.FETCH),
        goes_with=_goes_with,
        prepare=prepare,
        sizes=sizes,
        exemptions=exemptions,
        planned=lambda moment: moment.callee is Site.IDLE,
        promise=promise,
        is_absorbed=is_absorbed,
    )


def _compressed(compression: str, what: str = "") -> Fault:
    return shaped(
        compression,
        f"the input is compressed with {what or compression}",
        "a producer or the topic gets another compression.type",
        lambda _, run: (Batch(each, compression=compression) for each in pieces(run.records)),
        # KafkaJS and some Python clients need a plugin for the others, and may stop without it.
        exemptions=Exemption.NOTHING if compression == "gzip" else Exemption.STOPS,
        is_absorbed=True,
    )


GZIP: Final = _compressed("gzip")
SNAPPY: Final = _compressed("snappy", "snappy, in the frames of Java's client")
SNAPPY_RAW: Final = _compressed(RAW_SNAPPY, "snappy, without frames, as by librdkafka")
LZ4: Final = _compressed("lz4")
ZSTD: Final = _compressed("zstd")


def _in_old_format(magic: int) -> Fault:
    def shape(_: Context, run: Run) -> Iterator[Entry]:
        if any(each.headers for each in run.records):
            raise Unreached(f"the input has headers, which format {magic} lacks")
        for at, each in enumerate(pieces(run.records)):
            yield Batch(each, compression="gzip" if at % 2 else "none", format=magic)

    return shaped(
        f"format-{magic}",
        f"the input is stored in format {magic}, with and without compression",
        "a topic keeps records that were written with a message.format.version before 0.11",
        shape,
        # Kafka 4 no longer writes these formats, so a client may refuse them.
        exemptions=Exemption.STOPS,
        promise=0.3,
        is_absorbed=True,
    )


# AbstractLegacyRecordBatch. A broker serves such batches as they are, without a leader epoch.
FORMAT_1: Final = _in_old_format(1)
# It has no timestamps, so a service that works by event time may drop its records.
FORMAT_0: Final = replace(_in_old_format(0), exemptions=_OF_TIMES)
# A broker sends stored bytes unchecked (FileRecords.writeTo), and leaves the checksum to clients.
DAMAGED_BATCH: Final = calls.fault_at_call(
    name="damaged-batch",
    clause="returns batches with wrong checksums, as do all like it for a while",
    past="returned batches with wrong checksums, as did all like it for a while",
    manual=f"For {OUTAGE_S:g} s, fetches return batches with wrong checksums.",
    in_production="a disk damages stored records, until another replica becomes their leader",
    at=(Site.FETCH,),
    phases=(Phase.WORKING,),
    goes_with=lambda scenario: not scenario.has_action,
    needs=(FROM_A_TOPIC, OUTSIDE_SHARE_GROUPS),
    call_fault=CallFault(effect=lambda _: Effect(damage=True), timing=Timing.OUTAGE),
    sizes=(calls.OUTAGE,),
    # Java's consumer raises the error at each poll until it seeks, so a service may stop there.
    exemptions=MAY_STOP,
    promise=2,
)


def _with_large_batch(_: Context, run: Run) -> Iterator[Entry]:
    *earlier, last = pieces(run.records)
    yield from map(Batch, earlier)
    yield Batch(last, compression="gzip", padded_bytes=BATCH_BYTES_MAX)


# KIP-74: a broker returns the first batch whole, although it exceeds the limit.
LARGE_BATCH: Final = replace(
    shaped(
        "large-batch",
        "a batch is larger than the 1 MiB that clients fetch from a partition by default",
        "a producer fills a batch up to the broker's limit",
        _with_large_batch,
    ),
    pairing=Pairing(at_fetches(calls.DELAYED)),  # so that the client's own limit cuts it short
    promise=2,
    is_absorbed=True,
)


def _of_compaction(name: str, clause: str, shape: Shape, size: Size, *paired: Fault) -> Fault:
    fault = shaped(name, clause, _COMPACTED, shape, size, promise=2, is_absorbed=True)
    return replace(fault, pairing=Pairing(at_fetches(calls.DELAYED, *paired)))


def _compacted(name: str, clause: str, form: Callable[[Batch, int], Batch], size: Size) -> Fault:
    def shape(context: Context, run: Run) -> Iterator[Entry]:
        for at, each in enumerate(pieces(run.records)):
            # Clients often have other code for the offsets within a compressed batch.
            batch = Batch(each, compression="gzip" if at == 1 else "none")
            yield form(batch, int(context.size(size)))

    return _of_compaction(name, clause, shape, size)


COMPACTED_FIRST: Final = _compacted(
    "compacted-first",
    "compaction has removed the first records of batches",
    lambda batch, count: batch._replace(removed_first=count),
    REMOVED,
)
COMPACTED_BETWEEN: Final = _compacted(
    "compacted-between",
    "compaction has removed records from the middle of batches",
    lambda batch, count: batch._replace(removed_between=count),
    REMOVED,
)
COMPACTED_LAST: Final = replace(
    _compacted(
        "compacted-last",
        "compaction has removed the last records of batches",
        lambda batch, count: batch._replace(removed_last=count),
        REMOVED,
    ),
    # A client that fetches from behind its last record then gets the same batch for ever.
    pairing=Pairing(at_fetches(calls.DELAYED, calls.SHORT)),
)
COMPACTED_BATCHES: Final = _compacted(
    "compacted-batches",
    "compaction has removed whole batches",
    lambda batch, count: batch._replace(skipped=count),
    SKIPPED,
)


def _emptied(name: str, clause: str, empty: Batch) -> Fault:
    def shape(context: Context, run: Run) -> Iterator[Entry]:
        for piece in pieces(run.records):
            yield Batch(piece)
            for _ in range(int(context.size(IN_A_ROW))):
                yield from (empty._replace(partition=each) for each in run.partitions)

    return _of_compaction(name, clause, shape, IN_A_ROW, calls.SHORT)


# The cleaner keeps the header of each producer's last batch, and of the last that it has cleaned.
EMPTY_BATCHES: Final = _emptied(
    "empty-batches", "compaction has left batches without records", Batch([], removed_last=3)
)
EMPTY_MARKERS: Final = _emptied(
    "empty-markers",
    "compaction has left control batches without their markers",
    Batch([], removed_last=1, is_marker=True),
)


def _latest_ms(records: list[GivenRecord]) -> int:
    return max(each.timestamp_ms or 0 for each in records)


def _shifted(records: list[GivenRecord], by_ms: Callable[[int], int]) -> Batch:
    times = (max((each.timestamp_ms or 0) + by_ms(at), 0) for at, each in enumerate(records))
    return Batch([each._replace(timestamp_ms=next(times)) for each in records])


def _in_batches(form: Callable[[list[GivenRecord]], Batch]) -> Shape:
    return lambda _, run: map(form, pieces(run.records))


# KIP-534: the horizon takes the place of the base timestamp, so the records' deltas are negative.
DELETE_HORIZON: Final = shaped(
    "delete-horizon",
    "compaction has marked batches with the time at which their tombstones go",
    _COMPACTED,
    _in_batches(lambda each: Batch(each, delete_horizon_ms=_latest_ms(each) + DAY_MS)),
    is_absorbed=True,
)
# The times of these two differ by milliseconds, which may still put a record into another window.
APPEND_TIME: Final = shaped(
    "broker-timestamps",
    "batches have the broker's time in place of their records' timestamps",
    "the topic has message.timestamp.type=LogAppendTime",
    _in_batches(lambda each: Batch(each, append_time_ms=_latest_ms(each))),
    exemptions=OTHER_RESULTS,
)
UNORDERED_TIMESTAMPS: Final = shaped(
    "unordered-timestamps",
    "timestamps go back by milliseconds within batches",
    "the threads or the clocks of producers differ",
    _in_batches(lambda each: _shifted(each, lambda at: -2 * at)),
    exemptions=OTHER_RESULTS,
)


def _odd_times(
    name: str, clause: str, in_production: str, form: Callable[[list[GivenRecord]], Batch]
) -> Fault:
    return shaped(name, clause, in_production, _in_batches(form), exemptions=_OF_TIMES)


NO_TIMESTAMPS: Final = _odd_times(
    "no-timestamps",
    "records have no timestamps",
    "a producer sends the timestamp -1",
    lambda each: Batch(each, has_timestamps=False),
)
OLD_TIMESTAMPS: Final = _odd_times(
    "old-timestamps",
    "records have timestamps from days ago",
    "old records are replayed or mirrored",
    lambda each: _shifted(each, lambda _: -OLD_MS),
)
FUTURE_TIMESTAMPS: Final = replace(
    _odd_times(
        "future-timestamps",
        "records have timestamps almost an hour ahead",
        "a producer's clock is wrong",
        lambda each: _shifted(each, lambda _: FUTURE_MS),
    ),
    concerns=Concerns.ALL,  # the records that follow them count as late
)


def _with_headers(records: list[GivenRecord]) -> Batch:
    return Batch([each._replace(headers=[*each.headers, *ODD_HEADERS]) for each in records])


HEADERS: Final = shaped(
    "odd-headers",
    "records have further headers: null, empty, duplicate and binary ones",
    "a tracer, a mirror or a retry adds headers of its own",
    _in_batches(_with_headers),
    exemptions=OTHER_RESULTS,  # it may copy them into its results
    promise=2,
)


def _odd_record(
    name: str, what: str, change: Callable[[GivenRecord], GivenRecord], *needs: Need
) -> Fault:
    def shape(_: Context, run: Run) -> Iterator[Entry | Extra]:
        odd = change(run.unjudged()[0])._replace(partition=run.records[0].partition)
        yield Extra(Batch([odd]))
        yield from run.records

    fault = shaped(name, f"a record with {what} lies amid the input", FROM_ANY_PRODUCER, shape)
    fault = replace(fault, backlog_copies_max=BAD_RECORDS_MAX)
    return replace(fault, bad_record=what, needs=(*fault.needs, *needs), exemptions=OF_BAD_RECORD)


_HAS_HEADERS: Final = Need("not all input has headers", lambda _, profile: profile.has_headers)
NULL_KEY: Final = _odd_record("null-key", "a null key", lambda each: each._replace(key=None))
EMPTY_KEY: Final = _odd_record("empty-key", "an empty key", lambda each: each._replace(key=b""))
NO_HEADERS: Final = _odd_record(
    "no-headers", "no headers", lambda each: each._replace(headers=[]), _HAS_HEADERS
)
NULL_HEADERS: Final = _odd_record(
    "null-headers",
    "null in its headers",
    lambda each: each._replace(headers=[(name, None) for name, _ in each.headers]),
    _HAS_HEADERS,
)


def _twice(_: Context, run: Run) -> Iterator[Entry | Extra]:
    first, *others = pieces(run.records)
    yield Batch(first)
    yield Extra(Batch(first))
    yield from map(Batch, others)


UPSTREAM_DUPLICATES: Final = replace(
    shaped(
        "upstream-duplicates",
        "a batch of the input is stored twice",
        "a producer without idempotence retries, or an at-least-once service restarts",
        _twice,
        exemptions=Exemption.STOPS | MAY_REPLAY,  # a unique key may refuse the second copy
    ),
    concerns=Concerns.DOUBLED,
)


def _across_boundary(context: Context, run: Run) -> Iterator[Entry]:
    boundary = int(context.size(BOUNDARY))
    # The shortest partition then has its next record just below it.
    yield Batch(run.records, skipped=boundary - 1 - min(run.ends.values()) % boundary)


HIGH_OFFSETS: Final = shaped(
    "high-offsets",
    "the offsets of the input grow beyond what 32 bits can hold",
    "a partition has had billions of records",
    _across_boundary,
    BOUNDARY,
    promise=2,
)
