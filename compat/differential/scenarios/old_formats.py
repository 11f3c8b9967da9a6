"""Record formats 0 and 1: Produce v0-2 and Fetch v0-3, in releases that have these versions."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.fetch import fetch, fetch_topic, part
from kbroker.compat.differential.scenarios.produce import read_back
from kbroker.compat.differential.topic_requests import (
    Topic,
    batch,
    fill,
    make_topic,
    produce_request,
)
from kbroker.compat.differential.transactional_producer import Producer, await_transactions
from kbroker.compat.kit.old_batches import OldRecord, old_message, old_set, wrapped
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec, compress
from kbroker.wire.messages.end_txn import EndTxnRequest
from kbroker.wire.messages.fetch import FetchRequest
from kbroker.wire.messages.produce import ProduceRequest

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer

OLD_CODECS = (Codec.GZIP, Codec.SNAPPY, Codec.LZ4)
APPEND_TIME = 8  # in a message's attributes


def three(peer: Peer) -> list[OldRecord]:
    contents = ((b"k", b"one " * 9), (b"", b""), (b"k", None))
    return [OldRecord(i, peer.now_ms + 5 - i, *each) for i, each in enumerate(contents)]


def encoded(magic: int, codec: Codec, records: list[OldRecord]) -> bytes:
    return wrapped(magic, codec, records) if codec else old_set(magic, records)


def send(peer: Peer, step: str, topic: Topic, records: bytes, version: int = 2) -> None:
    peer.probe(step, produce_request(topic, records, version=version), version)


def read(peer: Peer, step: str, topic: Topic, version: int, offset: int = 0, **more: int) -> None:
    request = fetch(fetch_topic(topic, version, part(0, offset, **more)))
    peer.probe(f"v{version} {step}", request, version)


@scenario(ProduceRequest, FetchRequest)
def produced(peer: Peer) -> None:
    """Produce each format and codec to topics with each codec, and read what is stored."""
    if not peer.shared(ProduceRequest, last=2):
        return
    for config in ("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"):
        topic = make_topic(peer, f"to-{config}", compression_type=config)
        for magic in (0, 1):
            for codec in (Codec.NONE, *OLD_CODECS):
                for version in (0, 1, 2, 3) if config == "producer" else (2,):
                    step = f"v{version} format {magic} {codec.name} to {config}"
                    send(peer, step, topic, encoded(magic, codec, three(peer)), version)
        for codec in Codec:
            send(peer, f"format 2 {codec.name} to {config}", topic, batch(peer, b"a", codec=codec))
        read_back(peer, config, topic)


@scenario(ProduceRequest, FetchRequest)
def malformed(peer: Peer) -> None:
    if not peer.shared(ProduceRequest, last=2):
        return
    records = three(peer)
    topic = make_topic(peer, "malformed")
    for magic in (0, 1):

        def around(content: bytes | None, codec: int = 1, at: int = 2, magic: int = magic) -> bytes:
            return old_message(magic, OldRecord(at, peer.now_ms, None, content), codec)

        plain = old_set(magic, records)
        zipped = wrapped(magic, Codec.GZIP, records)
        wrong_crc = plain[:-5] + b"?" + plain[-4:]
        scattered = [each._replace(offset=at) for each, at in zip(records, (7, 7, 3), strict=True)]
        cases = {
            "empty": b"",
            "a byte": b"\0",
            "part of the first": plain[:30],
            "cut off": plain[:-1],
            "trailing byte": plain + b"\0",
            "trailing zeroes": plain + bytes(30),
            "CRC": wrong_crc,
            "any offsets": old_set(magic, scattered),
            "any inner offsets": around(compress(Codec.GZIP, old_set(magic, scattered)), at=9),
            "wrapper at 0": around(compress(Codec.GZIP, plain), at=0),
            "wrapper at 1": around(compress(Codec.GZIP, plain), at=1),
            "wrapper with a key": wrapped(magic, Codec.GZIP, records, key=b"key"),
            "two formats": plain + old_set(1 - magic, records),
            "then format 2": plain + batch(peer, b"a"),
            "after format 2": batch(peer, b"a") + plain,
            "two wrappers": zipped + zipped,
            "plain, then a wrapper": plain + zipped,
            "a wrapper, then plain": zipped + plain,
            "nested": around(compress(Codec.GZIP, zipped)),
            "inner format": around(compress(Codec.GZIP, old_set(1 - magic, records))),
            "inner CRC": around(compress(Codec.GZIP, wrong_crc)),
            "inner cut off": around(compress(Codec.GZIP, plain[:-1])),
            "inner zeroes": around(compress(Codec.GZIP, plain + bytes(30))),
            "no inner": around(compress(Codec.GZIP, b"")),
            "null wrapper": around(None),
            "zstd": around(compress(Codec.ZSTD, plain), Codec.ZSTD),
            "right lz4 checksum": wrapped(magic, Codec.LZ4, records, lz4_header_is_wrong=False),
            "exception: no gzip": around(b"no gzip"),
            "exception: codec 5": around(b"x", 5),
        }
        for label, data in cases.items():
            send(peer, f"{label}, format {magic}", topic, data)
    wrong_lz4 = wrapped(1, Codec.LZ4, records, lz4_header_is_wrong=True)
    send(peer, "exception: wrong lz4 checksum", topic, wrong_lz4)
    send(peer, "two of format 2", topic, batch(peer, b"a") * 2)
    send(peer, "part of format 2", topic, batch(peer, b"a")[:-1])
    read_back(peer, "all", topic)


@scenario(ProduceRequest, FetchRequest)
def rules(peer: Peer) -> None:
    """Produce against the limits on sizes, keys and timestamps."""
    if not peer.shared(ProduceRequest, last=2):
        return
    now = peer.now_ms
    small = make_topic(peer, "small", max_message_bytes="200")
    for magic in (0, 1):
        for count, size in ((1, 130), (1, 131), (1, 300), (3, 39), (3, 40), (3, 300)):
            records = [OldRecord(i, now, None, b"x" * size) for i in range(count)]
            for codec in (Codec.NONE, Codec.GZIP):
                step = f"{count} of {size} bytes, format {magic} {codec.name}"
                send(peer, step, small, encoded(magic, codec, records))
    topics = {
        "compact": make_topic(peer, "compact", cleanup_policy="compact"),
        "stamped": make_topic(peer, "stamped", message_timestamp_type="LogAppendTime"),
        "near": make_topic(peer, "near", message_timestamp_difference_max_ms="600000"),
        "after": make_topic(
            peer,
            "after",
            cleanup_policy="compact",
            message_timestamp_difference_max_ms="600000",
            message_timestamp_after_max_ms="6000000",
        ),
        "format": make_topic(peer, "format", message_format_version="0.9.0"),
    }
    cases: dict[str, list[tuple[int, bytes | None]]] = {
        "now": [(now, b"k")] * 2,
        "old": [(now, b"k"), (now - 1_200_000, b"k")],
        "new": [(now, b"k"), (now + 1_200_000, b"k")],
        "none": [(-1, b"k"), (now, b"k")],
        "keyless": [(now, b"k"), (now, None)],
        "keyless, then old": [(now, None), (now - 1_200_000, b"k")],
    }
    for name, topic in topics.items():
        for label, contents in cases.items():
            records = [OldRecord(i, *each, b"v") for i, each in enumerate(contents)]
            for magic, codec in ((0, Codec.NONE), (1, Codec.NONE), (1, Codec.GZIP)):
                step = f"{label} to {name}, format {magic} {codec.name}"
                send(peer, step, topic, encoded(magic, codec, records))
            stamps = [stamp for stamp, _ in contents]
            send(
                peer,
                f"{label} to {name}, format 2",
                topic,
                batch(peer, b"", b"", timestamps=stamps),
            )
        records = three(peer)
        send(peer, f"append time to {name}", topic, old_set(1, records, APPEND_TIME))
        stamped = wrapped(1, Codec.GZIP, records, append_time=now + 9)
        send(peer, f"append time to {name}, gzip", topic, stamped)
        read_back(peer, name, topic)
    send(peer, "exception: negative", topics["format"], old_set(1, [OldRecord(0, -5, b"k", b"v")]))


@scenario(ProduceRequest, FetchRequest)
def fetched(peer: Peer) -> None:
    """Fetch each codec and timestamp type, from the start and from inside a batch."""
    versions = peer.shared(FetchRequest, last=3)
    if not versions:
        return
    records = [
        NewRecord(peer.now_ms + 1, None, b"one", [("header", b"x" * 300)]),
        NewRecord(peer.now_ms + 2, b"", None),
        NewRecord(peer.now_ms, b"k", b"three"),
    ]
    for kind in ("CreateTime", "LogAppendTime"):
        for codec in Codec:
            topic = make_topic(peer, f"{kind}-{codec.name}", message_timestamp_type=kind)
            fill(peer, topic, batch(peer, b"first"), build_batch(records, codec=codec))
            for version in versions:
                for offset in (1, 2, 4, 5) if codec in OLD_CODECS else range(6):
                    read(peer, f"{kind} {codec.name} from {offset}", topic, version, offset)


@scenario(ProduceRequest, FetchRequest)
def sizes(peer: Peer) -> None:
    """Fetch around the size of a batch, which grows or shrinks when it is converted."""
    versions = peer.shared(FetchRequest, last=3)
    if not versions:
        return
    topic = make_topic(peer, "sizes", 2)
    growing, shrinking = batch(peer, *[b"v"] * 10), batch(peer, b"v")
    fill(peer, topic, growing, shrinking, shrinking, growing)
    fill(peer, topic, shrinking, shrinking, partition=1)
    one, two = len(growing), len(growing + shrinking)
    for version in versions:
        for size in (0, 11, 12, len(shrinking), one - 1, one, two, 1000):
            for offset in (0, 9, 10):
                read(peer, f"{size} bytes from {offset}", topic, version, offset, max_bytes=size)
            both = fetch_topic(topic, version, part(1, max_bytes=size), part(0, max_bytes=size))
            peer.probe(f"v{version} two of {size} bytes", fetch(both), version)
            both = fetch_topic(topic, version, part(1), part(0))
            peer.probe(f"v{version} {size} bytes in all", fetch(both, max_bytes=size), version)
        poll = fetch(fetch_topic(topic, version, part(1, 2 + version)), max_wait_ms=8000)
        pending = peer.send(f"v{version} long poll", poll, version, connection="poll")
        fill(peer, topic, shrinking, partition=1)
        pending.outcome()


@scenario(ProduceRequest, FetchRequest)
def refused(peer: Peer) -> None:
    """Fetch from topics that old consumers cannot read."""
    topics = {"zstd": make_topic(peer, "zstd", compression_type="zstd")}
    if peer.shared(FetchRequest, last=3):
        topics["disabled"] = make_topic(peer, "disabled", message_downconversion_enable="false")
    for name, topic in topics.items():
        fill(peer, topic, batch(peer, b"a"))
        for version in peer.shared(FetchRequest, last=10):
            for offset in (0, 1, 2):
                read(peer, f"{name} from {offset}", topic, version, offset)


@scenario(ProduceRequest, FetchRequest, EndTxnRequest)
def markers(peer: Peer) -> None:
    """Fetch a committed and an aborted transaction, whose markers the old formats lack."""
    versions = peer.shared(FetchRequest, last=3)
    if not versions:
        return
    await_transactions(peer)
    topic = make_topic(peer, "markers")
    producer = Producer.new(peer, "producer")
    for sequence, committed in enumerate((True, False)):
        producer.add(topic, 0)
        producer.send(f"record {sequence}", topic, 3, sequence)
        producer.end(f"marker {sequence}", 3, committed=committed)
    for version in versions:
        for offset in (0, 2, 3):
            read(peer, f"from {offset}", topic, version, offset)
        read(peer, "a marker and a record", topic, version, 1)
        read(peer, "only a marker fits", topic, version, 1, max_bytes=100)
