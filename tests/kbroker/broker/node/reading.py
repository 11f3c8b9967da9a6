"""Reads a whole partition as a consumer does."""

from kbroker.client.records.reading import BEGINNING, Isolation, Reader, offsets_for


async def read_to_end(client, topic, isolation=Isolation.READ_COMMITTED, index=0):
    """Return the records from the log start on, until a fetch brings nothing."""
    where = (topic, index)
    await client.topic(topic)
    reader = Reader(client, await offsets_for(client, {where: BEGINNING}), isolation)
    found, position = [], None
    while position != reader.positions[where]:
        position = reader.positions[where]
        found += [record for batch in await reader.read(0) for record in batch]
    return found
