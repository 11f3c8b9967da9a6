"""Counts the records that open transactions hold back from a reader of committed records."""

from collections.abc import Sequence
from typing import Final

import trio

from kbroker.client.cluster import Cluster
from kbroker.client.records.reading import Isolation, Reader
from kbroker.harness.control.messages import Fields

from .scan import Range

COUNT_S: Final = 0.4  # after that, each remaining offset counts as a record


async def count_held_back(cluster: Cluster, topic: str, ranges: Sequence[Range]) -> Fields:
    """Count the records between each LSO and high watermark, without transaction markers."""
    records, unread, deadline = 0, 0, trio.current_time() + COUNT_S
    for partition, start, end in ranges:
        where, position = (topic, partition), -1
        reader = Reader(cluster, {where: start}, Isolation.READ_UNCOMMITTED)
        while position < reader.positions[where] < end and trio.current_time() < deadline:
            position = reader.positions[where]
            headers = (batch.header for batch in await reader.read_batches(0))
            records += sum(each.record_count for each in headers if each.base_offset < end)
        unread += max(0, end - reader.positions[where])
    return {"records": records + unread, "is_exact": unread == 0}
