"""A sole replica whose synced records are damaged stays offline, and the log names the cure."""

import re

import pytest
import trio

from kbroker.client.admin.topics import create_topic
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.produce import ProduceResponse
from tests.sim.simulator.cluster import DATA, simulate

SEGMENT = f"{DATA}/t-0/{0:020}.log"


async def produce(cluster, topic, value=b"new"):
    async with cluster.client() as client:
        request = request_for.produce(
            topic, batch(value, timestamps=[cluster.node(1).clock.wall_ms()])
        )
        response = await client.ask(1, request, ProduceResponse)
    (result,) = response.responses[0].partition_responses
    return result.error_code, result.base_offset


@pytest.mark.parametrize(("cure", "end_offset"), [("restore", 100), ("truncate", 9)])
def test_a_flipped_bit_keeps_the_partition_offline_until_the_advised_cure(caplog, cure, end_offset):
    async def story(cluster):
        node = cluster.node(1)
        await cluster.ready()
        async with cluster.client() as client:
            for topic in ("t", "other"):
                await create_topic(client, topic, 1, 1, {})
        for number in range(100):
            assert await produce(cluster, "t", b"record %d." % number) == (ErrorCode.NONE, number)
        await trio.sleep(6)  # high watermarks are saved every 5 seconds
        node.kill()
        intact = bytes(node.disk.seen(SEGMENT))
        damaged = intact.replace(b"record 9.", b"record 8.")
        node.disk.put(SEGMENT, damaged)

        for _ in range(2):  # a clean stop does not make it forget
            node.start()
            await cluster.ready()
            assert await produce(cluster, "t") == (ErrorCode.KAFKA_STORAGE_ERROR, -1)
            assert (await produce(cluster, "other"))[0] == ErrorCode.NONE
            await trio.sleep(2)
            node.stop()
            await node.ended()
            assert node.disk.seen(SEGMENT) == damaged

        size, path = re.search(
            r"from offset 9 on: truncate -s (\d+) (\S+)\. ", caplog.text
        ).groups()
        node.disk.put(path, intact if cure == "restore" else damaged[: int(size)])
        node.start()
        await cluster.ready()
        assert await produce(cluster, "t") == (ErrorCode.NONE, end_offset)

    simulate(story, settings={"kbroker.log.sync": "true"}, limit_s=200)
