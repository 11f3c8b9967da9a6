"""Reads to the end of partitions with kbroker's own client."""

from kbroker.client.records.reading import BEGINNING, Isolation, Reader, offsets_for


async def next_batches(reader, max_wait_s):
    """Return the reader's next batches of records, or none once a fetch moves no position.

    A fetch without records is not the end: its segment may hold only markers and aborted records.
    """
    while True:
        before = dict(reader.positions)
        batches = list(await reader.read(max_wait_s))
        if batches or reader.positions == before:
            return batches


async def read_to_end(client, topic, isolation=Isolation.READ_COMMITTED, index=0):
    """Return the records from the log start on, until a fetch brings nothing."""
    where = (topic, index)
    await client.topic(topic)
    reader = Reader(client, await offsets_for(client, {where: BEGINNING}), isolation)
    found = []
    while batches := await next_batches(reader, 0):
        found += [record for batch in batches for record in batch]
    return found
