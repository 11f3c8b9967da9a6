"""An idempotent producer that sends raw requests."""

from typing import TYPE_CHECKING

from kbroker.compat.kit.producers import ProducerState
from kbroker.compat.kit.waiting import read_until
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.init_producer_id import InitProducerIdResponse

from .topic_requests import LATEST, assert_none, list_offset, produce

if TYPE_CHECKING:
    from kbroker.compat.raw import RawClient
    from kbroker.wire.messages.produce import PartitionProduceResponse


def new_producer(raw: RawClient, version: int | Prefer = Prefer(4)) -> int:
    """Get a new producer id."""
    request = ProducerState().init_request()
    # Apache Kafka has no producer ids yet right after its start.
    response = read_until(
        lambda: raw.ask(request, version, InitProducerIdResponse),
        lambda found: found.error_code != ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    )
    assert_none(response.error_code)
    assert response.producer_epoch == 0
    return response.producer_id


class Producer(ProducerState):
    """One producer id on one new topic."""

    def __init__(self, raw: RawClient, topic: str) -> None:
        super().__init__(new_producer(raw), 0)
        self.raw = raw
        self.topic = topic

    def send(self, sequence: int, count: int = 1, epoch: int = 0) -> PartitionProduceResponse:
        values = [b"%d" % (sequence + i) for i in range(count)]
        records = self.batch(*values, sequence=sequence, epoch=epoch)
        return produce(self.raw, self.topic, records)

    def end(self) -> int:
        return list_offset(self.raw, self.topic, LATEST).offset
