"""Names new topics, and reads what a transfer must keep."""

import os

import trio

from kbroker.client.cluster import connect


def new_name():
    return f"t{os.urandom(6).hex()}"


def contents(kafka, topic):
    """List the records by partition, without their offsets."""
    records = sorted(kafka.records(topic), key=lambda each: (each.partition, each.offset))
    return [(r.partition, r.timestamp, r.key, r.value, r.headers) for r in records]


def values(kafka, topic):
    return [each[3] for each in contents(kafka, topic)]


def topics(kafka):
    async def ask():
        async with connect([(kafka.host, kafka.port)]) as cluster:
            await cluster.refresh(None)
            return list(cluster.topics)

    return trio.run(ask)


def framed(schema_id, payload):
    return b"\0" + schema_id.to_bytes(4) + payload
