"""Chooses and locks the records of one fetch from one partition."""

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.broker.coordinators.share.batches import ACQUIRED, AVAILABLE
from kbroker.wire.messages.share_fetch import AcquiredRecords

if TYPE_CHECKING:
    from .log_scan import LogScan
    from .settings import Settings
    from .window import Span, Window

# The most offsets that a fetch locks beyond those it asks for. Java's consumer makes an object for
# each, and a batch or a released range can span millions that compaction has removed.
EXCESS_MAX: Final = 100_000


class Demand(NamedTuple):
    """What a member asks for."""

    member_id: str
    records_max: int
    batch_size: int  # the preferred number of records in one acquired range
    is_exact: bool  # `record_limit` mode; otherwise `records_max` is rounded up to whole batches


def acquire(
    window: Window, scan: LogScan, demand: Demand, settings: Settings, now_ms: int
) -> list[AcquiredRecords]:
    """Lock available records in the order of their offsets, and archive what cannot be read."""
    _skip_gap(window, scan)
    room = window.room(settings)
    wanted = min(demand.records_max, room) if room > 0 else demand.records_max
    if room > 0:
        available = sum([span.size for span in window.spans if span.state == AVAILABLE])
        _admit(window, scan, wanted - available, demand)
    if settings.reads_committed:
        for first, last in scan.aborted(window.end_offset - 1):
            window.archive(first, last, AVAILABLE)
    acquired: list[AcquiredRecords] = []
    origin = None
    for span in _choose(window, scan, wanted, demand, settings):
        span.state = ACQUIRED
        span.deliveries += 1
        span.member_id = demand.member_id
        span.lock_due_ms = now_ms + settings.lock_duration_ms
        if (
            span.origin == origin
            and acquired[-1].last_offset == span.first - 1
            and acquired[-1].delivery_count == span.deliveries
        ):
            acquired[-1].last_offset = span.last
        else:
            acquired.append(
                AcquiredRecords(
                    first_offset=span.first, last_offset=span.last, delivery_count=span.deliveries
                )
            )
        origin = span.origin
    return acquired


def _skip_gap(window: Window, scan: LogScan) -> None:
    first_offset = scan.first_offset
    if not window.spans:
        window.advance(first_offset)
    elif first_offset > scan.offset:
        window.extend(first_offset - 1)
        window.archive(scan.offset, first_offset - 1, AVAILABLE)


def _admit(window: Window, scan: LogScan, count: int, demand: Demand) -> None:
    """Extend the window by the batches that hold the next `count` offsets."""
    if count <= 0:
        return
    last = scan.rounded(window.end_offset + count - 1)
    step = count if demand.is_exact else max(demand.batch_size, 1)
    while window.end_offset <= last:
        window.extend(scan.batch_end(min(window.end_offset + step - 1, last)))


def _choose(
    window: Window, scan: LogScan, wanted: int, demand: Demand, settings: Settings
) -> list[Span]:
    chosen: list[Span] = []
    for span in [each for each in window.spans if each.state == AVAILABLE]:
        if wanted <= 0 and (demand.is_exact or span.origin != chosen[-1].origin):
            break
        suspects = _suspects_max(span, settings)
        if suspects and chosen:
            break
        last = min(span.last, span.first + suspects - 1) if suspects else span.last
        if demand.is_exact:
            last = min(last, span.first + wanted - 1)
        elif not span.deliveries:
            last = min(last, scan.rounded(span.first + max(wanted, 1) - 1))
        last = min(last, scan.batch_end(last), span.first + wanted + EXCESS_MAX - 1)
        if last < span.first:
            break  # a gap, a limit, or the end of the segment
        chosen += window.isolate(span.first, last)
        wanted -= span.size
        if suspects:
            break
    return chosen


def _suspects_max(span: Span, settings: Settings) -> int:
    """Return how many records of an often delivered span go out together, or 0 for no limit.

    The number halves with each delivery, and the last delivery has one record. A record that
    crashes its consumer then does not use up the deliveries of its neighbours.
    """
    limit = settings.delivery_limit
    halvings = span.deliveries - max(2, (limit + 1) // 2) + 1
    if halvings <= 0:
        return 0
    if span.deliveries >= limit - 1:
        return 1
    return max(1, (span.origin[1] - span.origin[0] + 1) >> halvings)
