"""Records and offsets of partitions that the broker leads, follows or has no replica of."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.placed_topics import FOLLOWS, HAS_NONE, LEADS, at, place
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.fetch import fetch, fetch_topic, part
from kbroker.compat.differential.scenarios.offsets import offsets
from kbroker.compat.differential.topic_requests import batch, fill, produce_request
from kbroker.compat.kit import request_for
from kbroker.wire.messages.delete_records import (
    DeleteRecordsRequest,
)
from kbroker.wire.messages.describe_log_dirs import DescribeLogDirsRequest
from kbroker.wire.messages.describe_producers import DescribeProducersRequest, TopicRequest
from kbroker.wire.messages.describe_topic_partitions import DescribeTopicPartitionsRequest
from kbroker.wire.messages.describe_topic_partitions import TopicRequest as DescribedTopic
from kbroker.wire.messages.fetch import FetchRequest, FetchResponse
from kbroker.wire.messages.list_offsets import ListOffsetsRequest
from kbroker.wire.messages.metadata import MetadataRequest
from kbroker.wire.messages.offset_for_leader_epoch import OffsetForLeaderEpochRequest
from kbroker.wire.messages.produce import ProduceRequest
from kbroker.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
)

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer
    from kbroker.compat.differential.topic_requests import Topic

PARTITIONS = {LEADS: "led", FOLLOWS: "followed", HAS_NONE: "elsewhere"}
EPOCHS = (-1, 0, 1, -2)


def filled(peer: Peer, text: str) -> Topic:
    """Create a placed topic with three committed records in each partition."""
    topic = place(peer, text)
    for partition, node_id in ((LEADS, 1), (FOLLOWS, 2), (HAS_NONE, 3)):
        with at(peer, node_id) as leader:
            fill(leader, topic, batch(peer, b"a", b"b"), batch(peer, b"c"), partition=partition)
    version = peer.last(FetchRequest)
    peer.until(
        fetch(fetch_topic(topic, version, part(FOLLOWS, 2))),
        version,
        FetchResponse,
        lambda answer: answer.responses[0].partitions[0].high_watermark == 3,
    )
    return topic


@scenario(ProduceRequest)
def produced(peer: Peer) -> None:
    topic = place(peer, "produced")
    for version in peer.shared(ProduceRequest):
        for partition, name in PARTITIONS.items():
            for acks in (-1, 1):
                request = produce_request(
                    topic, batch(peer, b"a"), version=version, partition=partition, acks=acks
                )
                peer.probe(f"v{version} {name}, acks={acks}", request, version)
            request = produce_request(
                topic, batch(peer, b"a"), version=version, partition=partition, acks=0
            )
            peer.unanswered(request, version, connection="careless")
            peer.alive(f"v{version} {name}, after acks=0", "careless")
        records = [batch(peer, b"a")] * 3
        peer.probe(f"v{version} all", produce_request(topic, *records, version=version), version)


@scenario(ProduceRequest)
def too_few_replicas(peer: Peer) -> None:
    topic = place(peer, "too-few", {0: [1, 2]}, min_insync_replicas="3")
    for version in peer.shared(ProduceRequest):
        request = produce_request(topic, batch(peer, b"a"), version=version)
        peer.probe(f"v{version}", request, version)


@scenario(FetchRequest, ProduceRequest)
def fetched(peer: Peer) -> None:
    topic = filled(peer, "fetched")
    for version in peer.shared(FetchRequest):
        for partition, name in PARTITIONS.items():
            v = f"v{version} {name}, "
            for offset in (0, 2, 3, 4, -1):
                asked = part(partition, offset)
                peer.probe(
                    f"{v}offset {offset}", fetch(fetch_topic(topic, version, asked)), version
                )
            for epoch in EPOCHS if version >= 9 else ():
                asked = part(partition, epoch=epoch)
                peer.probe(f"{v}epoch {epoch}", fetch(fetch_topic(topic, version, asked)), version)
            for isolation in (0, 1):
                request = fetch(fetch_topic(topic, version, part(partition)), isolation=isolation)
                if version >= 11:
                    request.rack_id = "a"
                peer.probe(f"{v}isolation {isolation}", request, version)


@scenario(ListOffsetsRequest, ProduceRequest)
def listed(peer: Peer) -> None:
    topic = filled(peer, "listed")
    for version in peer.shared(ListOffsetsRequest):
        for partition, name in PARTITIONS.items():
            for stamp in (-1, -2, -3, -4, -5, peer.now_ms):
                v = f"v{version} {name}, {stamp if stamp < 0 else 'time'}"
                request = offsets(topic.name, stamp, partition=partition)
                peer.probe(v, request, version)
                debugger = offsets(topic.name, stamp, partition=partition, replica_id=-2)
                peer.probe(f"{v}, debugger", debugger, version)
            for epoch in EPOCHS if version >= 4 else ():
                request = offsets(topic.name, -1, partition=partition, epoch=epoch)
                peer.probe(f"v{version} {name}, epoch {epoch}", request, version)


@scenario(OffsetForLeaderEpochRequest, ProduceRequest)
def ends_of_epochs(peer: Peer) -> None:
    topic = filled(peer, "epochs")
    for version in peer.shared(OffsetForLeaderEpochRequest):
        for partition, name in PARTITIONS.items():
            for current in EPOCHS:
                for epoch in (0, 1):
                    request = request_for.end_of_epoch(
                        topic.name, epoch, partition=partition, current_epoch=current
                    )
                    peer.probe(f"v{version} {name}, {epoch} in {current}", request, version)


@scenario(DeleteRecordsRequest, ProduceRequest)
def deleted(peer: Peer) -> None:
    topic = filled(peer, "deleted")
    for version in peer.shared(DeleteRecordsRequest):
        for partition, name in PARTITIONS.items():
            for offset in (1, 9, -1):
                request = request_for.delete_records(topic.name, offset, partition=partition)
                peer.probe(f"v{version} {name}, {offset}", request, version)


@scenario(WriteTxnMarkersRequest)
def ended(peer: Peer) -> None:
    """Write markers for a transaction that was never begun."""
    topic = place(peer, "ended")
    for version in peer.shared(WriteTxnMarkersRequest):
        every = WritableTxnMarkerTopic(name=topic.name, partition_indexes=list(PARTITIONS))
        marker = WritableTxnMarker(
            producer_id=10**9, producer_epoch=0, transaction_result=True, topics=[every]
        )
        peer.probe(f"v{version}", WriteTxnMarkersRequest(markers=[marker]), version)


@scenario(MetadataRequest, DescribeTopicPartitionsRequest, ProduceRequest)
def described(peer: Peer) -> None:
    topic = filled(peer, "described")
    for version in peer.shared(MetadataRequest, first=4):
        request = request_for.metadata(topic.name, allow_auto_topic_creation=False)
        peer.probe(f"metadata v{version}", request, version)
    version = peer.last(DescribeTopicPartitionsRequest)
    asked = DescribeTopicPartitionsRequest(topics=[DescribedTopic(name=topic.name)])
    peer.probe("partitions", asked, version)
    every = list(PARTITIONS)
    version = peer.last(DescribeProducersRequest)
    producers = DescribeProducersRequest(
        topics=[TopicRequest(name=topic.name, partition_indexes=every)]
    )
    peer.probe("producers", producers, version)
    for version in peer.shared(DescribeLogDirsRequest):
        dirs = request_for.log_dirs(topic.name, *every)
        peer.probe(f"log directories v{version}", dirs, version)
