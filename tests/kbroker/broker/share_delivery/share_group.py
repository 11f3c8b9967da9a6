"""A share group "g" that reads topic "t" on a whole broker."""

from contextlib import asynccontextmanager

import trio

from kbroker.compat.kit import request_for
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.record import any_format
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages import describe_share_group_offsets as offsets
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from tests.kbroker.broker.context import TrioClock
from tests.kit.messages import set_configs
from tests.sim.clients.share_session import ShareSession
from tests.sim.simulator.broker import Caller, Machine

SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "group.share.assignment.interval.ms": "0",
}


class ShareGroup:
    def __init__(self, client, connect, name="g"):
        self.client, self._connect, self.name = client, connect, name
        self.topic_id = None

    async def call(self, request):
        return await self.client.call(request, API_TABLE[request.API_KEY].response)

    async def configure(self, values, kind=ResourceType.GROUP, name=None):
        name = self.name if name is None else name
        response = await self.call(set_configs(kind, name, values))
        assert not response.responses[0].error_code

    async def beat(self, member="m", epoch=0):
        return await self.call(
            ShareGroupHeartbeatRequest(
                group_id=self.name,
                member_id=member,
                member_epoch=epoch,
                subscribed_topic_names=["t"],
            )
        )

    async def join(self, config=()):
        await self.configure({"share.auto.offset.reset": "earliest", **dict(config)})
        await self.call(FindCoordinatorRequest(coordinator_keys=[self.name]))
        with trio.fail_after(60):
            while self.topic_id is None:
                for topic in (await self.beat()).assignment.topic_partitions:
                    self.topic_id = topic.topic_id
                await trio.sleep(0.01)

    async def session(self, member="m", indexes=(0,)):
        return ShareSession(
            Caller(await self._connect()), self.name, member, self.topic_id, indexes
        )

    async def produce(self, count, index=0, size=1):
        records = [NewRecord(TrioClock().wall_ms(), b"k", b"v" * size)] * count
        assert not (await self.client.produce("t", build_batch(records), index=index))[0]

    async def delete_before(self, offset):
        response = await self.call(request_for.delete_records("t", offset))
        assert not response.topics[0].partitions[0].error_code

    async def records(self, topic):
        content = await self.client.fetch(topic, 0)
        return [
            each for _, batch in any_format.batches(content) for each in any_format.records(batch)
        ]

    async def lag(self):
        group = offsets.DescribeShareGroupOffsetsRequestGroup(group_id=self.name, topics=None)
        response = await self.call(offsets.DescribeShareGroupOffsetsRequest(groups=[group]))
        return response.groups[0].topics[0].partitions[0].lag


@asynccontextmanager
async def running(settings=(), config=(), machine=None, topics=(), clock=None):
    machine = machine or Machine()
    settings = SETTINGS | dict(settings)
    async with machine.broker(
        TopicSpec("t", 2), *topics, settings=settings, clock=clock or TrioClock()
    ) as client:
        rig = ShareGroup(
            client, lambda: machine.network.connect(*client.stream.transport.peer_address)
        )
        await rig.join(config)
        yield rig
