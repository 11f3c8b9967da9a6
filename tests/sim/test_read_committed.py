"""The model of a read_committed consumer reports a record that is read against its marker."""

import pytest

from .checks.read_committed import markers_of, misread, skipped
from .checks.stored import ABORT_KEY, Record

PRODUCER = 7
LOG = [
    Record(0, 0, b"key", b"aborted", 0, PRODUCER),
    Record(1, 0, b"key", b"of another producer", 0, PRODUCER + 1),
    Record(2, 0, ABORT_KEY, b"", 0, PRODUCER, is_marker=True),
    Record(3, 0, b"key", b"committed", 0, PRODUCER),
    Record(4, 0, b"\0\0\0\1", b"", 0, PRODUCER, is_marker=True),
]


@pytest.mark.parametrize(
    ("first_offsets", "what"),
    [
        ([0], ""),
        ([], "read_committed gets the aborted record 0"),
        ([0, 3], "read_committed skips the committed record 3"),
    ],
)
def test_a_missing_or_extra_aborted_transaction_is_reported(
    first_offsets: list[int], what: str
) -> None:
    markers = markers_of(LOG)
    dropped = skipped(LOG, [(PRODUCER, offset) for offset in first_offsets])
    assert misread(markers, dropped, markers) == what
