"""Count the Produce requests that brokers append before their turn (`produce_ahead.py`).

Clients cannot see that, so without the count nobody would notice if no run reached this path.
"""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest

from kbroker.broker.server.produce_ahead import ProduceAhead
from kbroker.storage.log.unified_log import Log

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .model import Model

REQUEST = "early: a request is appended"
SEVERAL_PARTITIONS = "early: a request is appended to several partitions"
RUN = "early: a run has such a request"
LINES = (REQUEST, SEVERAL_PARTITIONS, RUN)


@contextmanager
def counting_early_appends(model: Model) -> Iterator[None]:
    """Observe all nodes during the block, and then add LINES to the model's counts.

    A retry that stores nothing does not count, nor does an append that must wait for a new segment.
    """
    append_received, note_dispatch = ProduceAhead.append_received, ProduceAhead.note_dispatch
    append = Log.append
    is_early = False
    batch_count = 0  # that the early request in progress has stored
    batch_counts: list[int] = []  # of the earlier ones

    def observed_append_received(ahead: ProduceAhead) -> None:
        nonlocal is_early
        is_early = True
        try:
            append_received(ahead)
        finally:
            is_early = False

    def observed_append(log: Log, *arguments: Any, **options: Any) -> object:
        nonlocal batch_count
        end_offset = log.log_end_offset
        result = append(log, *arguments, **options)
        batch_count += is_early and log.log_end_offset > end_offset
        return result

    def observed_note_dispatch(ahead: ProduceAhead, response: Any) -> None:
        nonlocal batch_count
        if batch_count:
            batch_counts.append(batch_count)
            batch_count = 0
        note_dispatch(ahead, response)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ProduceAhead, "append_received", observed_append_received)
        patch.setattr(ProduceAhead, "note_dispatch", observed_note_dispatch)
        patch.setattr(Log, "append", observed_append)
        try:
            yield
        finally:
            model.count(REQUEST, times=len(batch_counts))
            model.count(SEVERAL_PARTITIONS, times=sum(each > 1 for each in batch_counts))
            model.count(RUN, times=bool(batch_counts))
