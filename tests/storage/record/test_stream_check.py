"""The window through which a large payload passes. `test_scanner.py` checks its results."""

from kbroker.storage.record.stream_check import WINDOW_BYTES, Window
from kbroker.turns.steps import at_once


def test_a_block_that_fills_an_empty_window_is_not_copied():
    block = bytes(8 * WINDOW_BYTES)  # franz-go's blocks of lz4 have up to 4 MiB
    window = Window(iter([block]))
    at_once(window.fill())
    assert window.content is block
