"""Reads a whole partition as a consumer does."""

from kbroker.client.records.reading import BEGINNING, Isolation, Reader, offsets_for
from tests.kit.reading import next_batches


async def read_to_end(client, topic, isolation=Isolation.READ_COMMITTED, index=0):
    """Return the records from the log start on, until a fetch brings nothing."""
    where = (topic, index)
    await client.topic(topic)
    reader = Reader(client, await offsets_for(client, {where: BEGINNING}), isolation)
    found = []
    while batches := await next_batches(reader, 0):
        found += [record for batch in batches for record in batch]
    return found
