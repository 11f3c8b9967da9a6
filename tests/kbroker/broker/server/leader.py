"""A leader with real handlers behind a server, and the requests that wait there."""

import trio
import trio.testing

from kbroker.broker.apis import APIS
from kbroker.broker.partitions.isr_upkeep import note_follower_fetch
from kbroker.broker.server.connection import Connection
from kbroker.broker.server.dispatch import Dispatcher
from kbroker.common.security.principal import ANONYMOUS
from kbroker.compat.kit import request_for
from kbroker.wire import codec
from kbroker.wire.messages.produce import PartitionProduceData, ProduceResponse
from tests.kbroker.broker.broker_parts import connection
from tests.kbroker.broker.cluster_image import NODE_ID
from tests.kbroker.broker.handlers.data_path import DataPath, batch
from tests.kbroker.broker.handlers.fetching import request, wanted
from tests.kit.streams import next_frame
from tests.sim.simulator.network import MemoryStream, link

from .harness import REQUEST_BYTES_MAX, framed, new_shared

VERSION = 12
REPLICAS = (NODE_ID, 2)
TIMEOUT_S = 5


class Client:
    def __init__(self, stream, served, version=VERSION):
        self.version = version
        self.stream = stream
        self.served = served

    async def send(self, *requests, then=b""):
        frames = b"".join(framed(each, self.version, 1) for each in requests)
        await self.stream.send_all(frames + then)
        await trio.testing.wait_all_tasks_blocked()

    async def receive(self, cls):
        frame = await next_frame(self.stream)
        return None if frame is None else codec.decode(cls, self.version, frame, 5)

    async def produced(self):
        (topic,) = (await self.receive(ProduceResponse)).responses
        return [(each.error_code, each.base_offset) for each in topic.partition_responses]


class Leader(DataPath):
    def __init__(self, directory, nursery):
        super().__init__(directory)
        self.partition = self.add("t", replicas=REPLICAS)
        self.dispatcher = Dispatcher(APIS, REQUEST_BYTES_MAX, self.services)
        self.shared = new_shared(self.dispatcher, nursery)

    def connect(self, version=VERSION, principal=ANONYMOUS):
        near, far = link()
        info = connection()
        info.principal = principal
        return Client(MemoryStream(near), Connection(far, info, self.shared), version)


def write(*indexes, acks=-1, topic="t"):
    made = request_for.produce(topic, None, acks=acks, timeout_ms=TIMEOUT_S * 1000)
    made.topic_data[0].partition_data = [
        PartitionProduceData(index=index, records=batch(b"x")) for index in indexes or (0,)
    ]
    return made


def poll(offset=0, **options):
    made = request(wanted(offset), wait_ms=60_000, **options)
    made.replica_state.replica_id = -1  # VERSION lacks it
    return made


async def replicate(partition, end_offset):
    note_follower_fetch(partition, 2, -1, end_offset=end_offset, start_offset=0)
    await trio.testing.wait_all_tasks_blocked()
