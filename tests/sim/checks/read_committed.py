"""The records that a read_committed consumer must get, and those that it does get (KIP-98)."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable

    from .stored import Record


def markers_of(log: Iterable[Record]) -> dict[Record, Record]:
    """Return the marker that ends each transactional record of a whole log, if there is one."""
    markers: dict[Record, Record] = {}
    undecided: dict[int, list[Record]] = {}  # by producer id
    for record in _in_order(log):
        if record.is_marker:
            markers |= dict.fromkeys(undecided.pop(record.transaction_of, ()), record)
        else:
            undecided.setdefault(record.transaction_of, []).append(record)
    return markers


def obsolete_in(log: set[Record]) -> set[Record]:
    """Return the aborted and the superseded records of a log. Open transactions take no part."""
    markers = markers_of(log)
    aborted = {each for each, marker in markers.items() if marker.is_abort}
    plain = {each for each in log if each.transaction_of is None and not each.is_corrupt}
    decided = plain | markers.keys()
    latest = {each.key: each for each in sorted(decided - aborted, key=lambda each: each.offset)}
    return decided - set(latest.values())


def acts_on(record: Record, log: set[Record]) -> bool:
    """Return whether a marker, or a tombstone behind this log, acts on a record in the log."""
    if record.is_marker:
        return record in markers_of(log | {record}).values()
    return any(each.key == record.key and each.value is not None for each in log)


def skipped(fetched: Iterable[Record], aborted: Iterable[tuple[int, int]]) -> set[Record]:
    """Return the records that a consumer drops, by the rules of Java's CompletedFetch.

    `aborted` has the producer id and the first offset of each aborted transaction.
    """
    coming = sorted(aborted, key=lambda each: -each[1])
    aborting: set[int] = set()
    dropped = set()
    for record in _in_order(fetched):
        while coming and coming[-1][1] <= record.offset:
            aborting.add(coming.pop()[0])
        if record.is_abort:
            aborting.discard(record.transaction_of)
        elif record.transaction_of in aborting and not record.is_marker:
            dropped.add(record)
    return dropped


def misread(records: Iterable[Record], dropped: set[Record], markers: dict[Record, Record]) -> str:
    """Describe a record that a consumer keeps or drops against its marker, or return ""."""
    for record in _in_order(records):
        if markers[record].is_abort != (record in dropped):
            what = "gets the aborted" if markers[record].is_abort else "skips the committed"
            return f"read_committed {what} record {record.offset}"
    return ""


def _in_order(records: Iterable[Record]) -> list[Record]:
    transactional = [each for each in records if each.transaction_of is not None]
    return sorted(transactional, key=lambda each: each.offset)
