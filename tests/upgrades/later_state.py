"""Writes and observes a producer's last five batches, and schemas with their GUIDs."""

import json

from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.wire.api_keys import ApiKey

from .more_state import CENTURY_MS, asking, registry

TOPIC = "retried"
TOPICS = (f"{TOPIC}:1:message.timestamp.after.max.ms={CENTURY_MS}",)
# Retention deletes its records, so that only a snapshot and its copy know their producer.
EMPTIED = "emptied"
EMPTIED_TOPICS = (f"{EMPTIED}:1:retention.bytes=0,message.timestamp.after.max.ms={CENTURY_MS}",)
BATCHES = 5
# A producer's state expires by the timestamp of its last batch, so these are from the year 2100.
TIMESTAMP_MS = 4_102_444_800_000
_ITEM = {"type": "record", "name": "Item", "fields": [{"name": "a", "type": "int"}]}
SCHEMAS = {
    "item": {"schema": json.dumps(_ITEM), "metadata": {"properties": {"owner": "José"}}},
    "items": {
        "schema": json.dumps({"type": "array", "items": "Item"}),
        "references": [{"name": "Item", "subject": "item", "version": 1}],
    },
    ":.staging:item": {"schemaType": "JSON", "schema": '{"type": "object"}'},
    "message": {
        "schemaType": "PROTOBUF",
        "schema": 'syntax = "proto3"; message M { int32 a = 1; }',
    },
}


async def fill(port):
    """Write the batches, and return the producer's id."""
    async with asking(port) as ask:
        new = {"transactional_id": None, "producer_id": -1, "producer_epoch": -1}
        producer_id = (await ask(ApiKey.INIT_PRODUCER_ID, **new)).producer_id
    assert await produce(port, producer_id, range(BATCHES)) == list(range(BATCHES))
    return producer_id


async def produce(port, producer_id, sequences, name=TOPIC):
    """Send a batch for each sequence number, and return their offsets."""
    offsets = []
    async with asking(port) as ask:
        (topic,) = (await ask(ApiKey.METADATA, name=name)).topics
        for sequence in sequences:
            records = batch(b"v", timestamps=[TIMESTAMP_MS], producer=(producer_id, 0, sequence))
            response = await ask(request_for.produce(name, records, topic_id=topic.topic_id))
            offsets.append(response.responses[0].partition_responses[0].base_offset)
    return offsets


def register_schemas(url):
    """Register the schemas, and return the id and the GUID of each."""
    found = (registry(f"{url}/subjects/{name}/versions", body) for name, body in SCHEMAS.items())
    return [[each["id"], each["guid"]] for each in found]


def observe_schemas(url, registered):
    return [registry(f"{url}/schemas/guids/{guid}") for _, guid in registered]
