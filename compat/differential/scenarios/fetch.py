"""Fetch without sessions: offsets, limits, waiting, epochs, isolation, topics that are wrong."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.topic_requests import (
    NAMES_LAST,
    NO_SUCH_ID,
    Topic,
    batch,
    fill,
    make_topic,
)
from kbroker.compat.kit.batches import AS_SENT
from kbroker.compat.marks import Harmless
from kbroker.storage.record.compression import Codec
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic, ReplicaState

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer

WAIT_MS = 500  # the default of stock consumers
IDLE_MS = 10  # for the steps that get neither records nor an error, and so wait to the end


def fetch_topic(topic: Topic, version: int, *parts: FetchPartition) -> FetchTopic:
    """Build a FetchTopic with the id too, if the version takes ids."""
    by_name = version <= NAMES_LAST
    return FetchTopic(
        topic=topic.name,
        topic_id=ZERO_UUID if by_name else topic.id,
        partitions=list(parts),
    )


def part(partition: int = 0, offset: int = 0, **more: int) -> FetchPartition:
    return FetchPartition(
        partition=partition,
        fetch_offset=offset,
        partition_max_bytes=more.get("max_bytes", 1 << 20),
        current_leader_epoch=more.get("epoch", -1),
        last_fetched_epoch=more.get("fetched_epoch", -1),
        log_start_offset=more.get("log_start_offset", -1),
    )


def fetch(*topics: FetchTopic, **more: int) -> FetchRequest:
    return FetchRequest(
        max_wait_ms=more.get("max_wait_ms", WAIT_MS),
        min_bytes=more.get("min_bytes", 1),
        max_bytes=more.get("max_bytes", 1 << 22),
        isolation_level=more.get("isolation", 0),
        session_id=more.get("session", 0),
        session_epoch=more.get("epoch", -1),
        topics=list(topics),
    )


def filled(peer: Peer, name: str = "fetched", codec: Codec = Codec.SNAPPY, **config: str) -> Topic:
    """Create a topic: partition 0 has batches of 1 to 4 records, 1 is empty, 2 has large ones."""
    topic = make_topic(peer, name, 4, **config)
    fill(
        peer,
        topic,
        batch(peer, b"a"),
        batch(peer, b"b", b"c"),
        batch(peer, b"d", b"e", b"f", codec=codec),
        batch(peer, b"g", b"h", b"i", b"j", key=None),
    )
    fill(peer, topic, *(batch(peer, b"%d" % i * 2000) for i in range(4)), partition=2)
    return topic


def filled_by_version(peer: Peer) -> dict[int, Topic]:
    """Return a filled topic for each version of Fetch.

    Where records are converted, nothing is compressed: how many of them fit in the response would
    depend on the broker's compressor.
    """
    topic = filled(peer)
    old = peer.shared(FetchRequest, last=3)
    plain = filled(peer, "plain", Codec.NONE) if old else topic
    return {version: plain if version in old else topic for version in peer.shared(FetchRequest)}


@scenario(FetchRequest)
def offsets(peer: Peer) -> None:
    for version, topic in filled_by_version(peer).items():
        v = f"v{version} "
        for offset in (*range(12), -1, -2, 2**63 - 1):
            wait_ms = IDLE_MS if offset == 10 else WAIT_MS
            request = fetch(fetch_topic(topic, version, part(0, offset)), max_wait_ms=wait_ms)
            peer.probe(f"{v}offset {offset}", request, version)
        for partition in (1, 3, 4, -1):
            request = fetch(fetch_topic(topic, version, part(partition)), max_wait_ms=IDLE_MS)
            peer.probe(f"{v}partition {partition}", request, version)
        for offset in (0, 1):
            request = fetch(fetch_topic(topic, version, part(1, offset)), max_wait_ms=IDLE_MS)
            peer.probe(f"{v}empty, offset {offset}", request, version)
        for isolation in (1, 2, -1):
            request = fetch(fetch_topic(topic, version, part(0, 3)), isolation=isolation)
            peer.probe(f"{v}isolation {isolation}", request, version)
        if version >= 9:
            for epoch in (0, 1, -2):
                request = fetch(fetch_topic(topic, version, part(0, epoch=epoch)))
                peer.probe(f"{v}leader epoch {epoch}", request, version)
        if version >= 12:
            for epoch in (0, 1, -2):
                request = fetch(fetch_topic(topic, version, part(0, 3, fetched_epoch=epoch)))
                peer.probe(f"{v}last fetched epoch {epoch}", request, version)
            request = fetch(fetch_topic(topic, version, part(0, 99, fetched_epoch=0)))
            peer.probe(f"{v}diverging", request, version)
        peer.probe(v + "none", fetch(), version)


@scenario(FetchRequest)
def wrong_topics(peer: Peer) -> None:
    missing = Topic(peer.name("missing"), NO_SUCH_ID, 1)
    unnamed = Topic("", ZERO_UUID, 1)
    wrong = Topic("a b", NO_SUCH_ID, 1)
    for version, topic in filled_by_version(peer).items():
        v = f"v{version} "
        for label, one in (("missing", missing), ("unnamed", unnamed), ("wrong", wrong)):
            request = fetch(fetch_topic(one, version, part()))
            peer.probe(f"{v}{label}", request, version)
            both = fetch(fetch_topic(one, version, part()), fetch_topic(topic, version, part()))
            peer.probe(f"{v}{label} and one", both, version)
        twice = fetch(fetch_topic(topic, version, part(), part(0, 3)))
        peer.probe(v + "a partition twice", twice, version)
        empty = fetch(fetch_topic(topic, version))
        peer.probe(v + "no partitions", empty, version)
        follower = fetch(fetch_topic(topic, version, part()))
        if version <= 14:
            follower.replica_id = 99
        else:
            follower.replica_state = ReplicaState(replica_id=99, replica_epoch=1)
        peer.probe(v + "a follower", follower, version)
        debugger = fetch(fetch_topic(topic, version, part()))
        if version <= 14:
            debugger.replica_id = -2
        else:
            debugger.replica_state = ReplicaState(replica_id=-2)
        peer.probe(v + "a debugger", debugger, version)
        if version >= 12:
            request = fetch(fetch_topic(topic, version, part()))
            request.cluster_id = "another"
            peer.probe(v + "another cluster", request, version)
        if version >= 11:
            request = fetch(fetch_topic(topic, version, part()))
            request.rack_id = "r1"
            peer.probe(v + "a rack", request, version)


@scenario(FetchRequest, marks=[Harmless.AMOUNT])
def limits(peer: Peer) -> None:
    topic = filled(peer, "fetched", Codec.SNAPPY, **AS_SENT)
    for version in peer.spanning(FetchRequest, 4, 7, NAMES_LAST):
        v = f"v{version} "
        for size in (0, 1, 61, 100, 2067, 2068, 2069, 4000, 4136, 4137, 10_000, -1, 2**31 - 1):
            request = fetch(fetch_topic(topic, version, part(2, max_bytes=size)))
            peer.probe(f"{v}partition {size}", request, version)
            request = fetch(fetch_topic(topic, version, part(2)), max_bytes=size)
            peer.probe(f"{v}request {size}", request, version)
            both = fetch_topic(topic, version, part(2, max_bytes=size), part(0, max_bytes=size))
            peer.probe(f"{v}two partitions {size}", fetch(both), version)
            both = fetch_topic(topic, version, part(2), part(1), part(0))
            peer.probe(f"{v}three of {size}", fetch(both, max_bytes=size), version)
        for min_bytes in (1, 100, 2**31 - 1, -1):
            request = fetch(
                fetch_topic(topic, version, part(0)), min_bytes=min_bytes, max_wait_ms=100
            )
            peer.probe(f"{v}min bytes {min_bytes}", request, version)
            request = fetch(
                fetch_topic(topic, version, part(1)), min_bytes=min_bytes, max_wait_ms=100
            )
            peer.probe(f"{v}min bytes {min_bytes} of nothing", request, version)
        request = fetch(fetch_topic(topic, version, part(1)), max_wait_ms=-1)
        peer.probe(f"{v}wait -1", request, version)


@scenario(FetchRequest, marks=[Harmless.EARLY_FETCH])
def waiting(peer: Peer) -> None:
    """Send long polls, which complete once min_bytes are available."""
    topic = make_topic(peer, "waiting", 2)
    version = peer.last(FetchRequest)
    for number, min_bytes in enumerate((1, 60, 200)):
        request = fetch(
            fetch_topic(topic, version, part(0, number * 3), part(1)),
            min_bytes=min_bytes,
            max_wait_ms=8000,
        )
        pending = peer.send(f"min bytes {min_bytes}", request, version, connection="poll")
        fill(peer, topic, batch(peer, b"first"))
        if min_bytes == 200:
            fill(peer, topic, batch(peer, b"second"), batch(peer, b"x" * 200))
        else:
            pending.outcome()
            fill(peer, topic, batch(peer, b"second"), batch(peer, b"third"))
            continue
        pending.outcome()
