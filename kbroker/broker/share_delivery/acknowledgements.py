"""Checks and applies the acknowledgements of one partition: all of them, or none."""

from itertools import groupby
from typing import TYPE_CHECKING, Final, Protocol

from kbroker.broker.coordinators.share.batches import ACKNOWLEDGED, ACQUIRED, ARCHIVED
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from .settings import Settings
    from .window import Span, Window

GAP: Final = 0  # the offset has no record
ACCEPT: Final = 1
RELEASE: Final = 2
REJECT: Final = 3
RENEW: Final = 4

_OFFSET_NOT_ACQUIRED: Final = "The offset cannot be acknowledged. The offset is not acquired."


class Acknowledgement(Protocol):
    """An AcknowledgementBatch of ShareFetch or ShareAcknowledge."""

    first_offset: int
    last_offset: int
    acknowledge_types: list[int]  # one for the whole range, or one for each offset


def check_form(batches: Sequence[Acknowledgement], *, is_renewal: bool) -> None:
    """Raise RequestError unless the ranges ascend and their types are known and complete."""
    previous_last = -1
    for batch in batches:
        first, last, types = batch.first_offset, batch.last_offset, batch.acknowledge_types
        if not (
            previous_last <= first <= last
            and len(types) in (1, last - first + 1)
            and min(types) >= GAP
            and max(types) <= (RENEW if is_renewal else REJECT)
        ):
            raise RequestError(ErrorCode.INVALID_REQUEST)
        previous_last = last


def acknowledge(
    window: Window,
    member_id: str,
    batches: Sequence[Acknowledgement],
    settings: Settings,
    now_ms: int,
) -> None:
    """Apply well-formed acknowledgements. Below the start offset, only held offsets count.

    Raises RequestError, and changes nothing, unless the member holds all the other offsets.
    """
    previous_last = None
    for batch in batches:
        if batch.last_offset < window.start_offset:
            continue
        _check_range(window, batch)
        for span in window.overlapping(batch.first_offset, batch.last_offset):
            _check_holder(span, member_id)
        if batch.first_offset == previous_last:
            raise _invalid_state(_OFFSET_NOT_ACQUIRED)
        if not settings.may_renew and RENEW in batch.acknowledge_types:
            raise _invalid_state("Renewing acquisition locks is not enabled for the group.")
        previous_last = batch.last_offset
    for first, last, kind in _runs(batches):
        for span in window.isolate_deleted(first, last, member_id) + window.isolate(first, last):
            if kind == RENEW:
                if settings.may_renew:  # not checked above for deleted records
                    span.lock_due_ms = now_ms + settings.lock_duration_ms
            elif kind == RELEASE:
                window.release(span, settings)
            elif kind == REJECT:
                span.is_rejected = True
                window.give_up(span, settings)
            else:
                window.settle(span, ACKNOWLEDGED if kind == ACCEPT else ARCHIVED)


def _check_range(window: Window, batch: Acknowledgement) -> None:
    if not window.spans:
        raise _invalid_state(
            "Batch record not found. The request batch offsets are not found in the cache."
        )
    if batch.last_offset >= window.end_offset:
        which = "first" if batch.first_offset >= window.end_offset else "last"
        message = f"Batch record not found. The {which} offset in request is past acquired records."
        raise RequestError(ErrorCode.INVALID_REQUEST, message)


def _check_holder(span: Span, member_id: str) -> None:
    is_whole = span.origin == (span.first, span.last)
    if span.state != ACQUIRED:
        whole = "The batch cannot be acknowledged. The batch is not in the acquired state."
        raise _invalid_state(whole if is_whole else _OFFSET_NOT_ACQUIRED)
    if span.member_id != member_id:
        raise _invalid_state(
            f"Member is not the owner of {'batch record' if is_whole else 'offset'}"
        )


def _runs(batches: Sequence[Acknowledgement]) -> Iterator[tuple[int, int, int]]:
    """Yield the first offset, the last offset and the type of each run of equal types."""
    for batch in batches:
        first, types = batch.first_offset, batch.acknowledge_types
        if len(types) == 1:
            yield first, batch.last_offset, types[0]
            continue
        for kind, run in groupby(types):
            end = first + len(list(run))
            yield first, end - 1, kind
            first = end


def _invalid_state(message: str) -> RequestError:
    return RequestError(ErrorCode.INVALID_RECORD_STATE, message)
