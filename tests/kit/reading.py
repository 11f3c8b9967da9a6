"""Reads to the end of partitions with kbroker's own client."""


async def next_batches(reader, max_wait_s):
    """Return the reader's next batches of records, or none once a fetch moves no position.

    A fetch without records is not the end: its segment may hold only markers and aborted records.
    """
    while True:
        before = dict(reader.positions)
        batches = list(await reader.read(max_wait_s))
        if batches or reader.positions == before:
            return batches
