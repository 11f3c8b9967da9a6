"""`kafka-console-producer`: sends each line of standard input as a record.

Like Kafka's tool, it reports records that cannot be sent and goes on, unless --sync is given.
Unlike that tool, it then exits with 1.
"""

import argparse
import random
import sys
from typing import TYPE_CHECKING

import trio

from kbroker.cli.produce import ACKS
from kbroker.cli.shared.remote import run_client
from kbroker.cli.shared.streams.line_input import LineSplitter, Source
from kbroker.cli.shared.times import now_ms
from kbroker.client.errors import ClientError
from kbroker.client.records.producer import Producer
from kbroker.common.text import count_text
from kbroker.storage.record.compression import Codec

from .line_reader import LineReader
from .options import UNSUPPORTED, Syntax, parse
from .session import (
    choice,
    client_properties,
    cluster_of,
    setting,
    target_of,
    tell_of_unused,
    wait_for_brokers,
)

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.client.cluster import Cluster

    from .line_reader import Record
    from .session import Target

# Options that stand for a setting of the producer.
KEYS = {
    "request-required-acks": "acks",
    "request-timeout-ms": "request.timeout.ms",
    "max-block-ms": "max.block.ms",
    "batch-size": "batch.size",
    "max-partition-memory-bytes": "batch.size",
    "timeout": "linger.ms",  # an upper bound, and records never wait here
}
SYNTAX = Syntax(
    "kafka-console-producer",
    flags="sync",
    values="bootstrap-server|broker-list topic command-config|producer.config "
    f"command-property|producer-property reader-config reader-property|property {' '.join(KEYS)}",
    optional="compression-codec",
    unsupported={
        **UNSUPPORTED,
        "line-reader": "Java classes cannot be loaded.",
        **dict.fromkeys(
            (
                "message-send-max-retries",
                "retry-backoff-ms",
                "metadata-expiry-ms",
                "max-memory-bytes",
                "socket-buffer-size",
            ),
            "Leave it out.",
        ),
    },
)


def run(words: Sequence[str]) -> int:
    options = parse(SYNTAX, words)
    properties = client_properties(options) | options.pairs("command-property")
    for name in options.among(*KEYS):
        properties[KEYS[name]] = options.required(name)
    if "compression-codec" in options:
        properties["compression.type"] = options.get("compression-codec") or "gzip"
    tell_of_unused(properties, (*KEYS.values(), "compression.type", "enable.idempotence"))
    topic = options.required("topic")
    target = target_of(options.required("bootstrap-server"), properties, "console-producer")
    reader = LineReader(
        client_properties(options, "reader-config") | options.pairs("reader-property")
    )
    run_client(lambda: _produce(target, topic, properties, reader, "sync" in options))
    return 0


async def _produce(
    target: Target, topic: str, properties: Mapping[str, str], reader: LineReader, is_sync: bool
) -> None:
    source = Source(None)
    splitter = LineSplitter(argparse.Namespace(binary=True, file=None))
    async with cluster_of(target) as cluster:
        sender = _Sender(cluster, topic, properties, is_sync)
        while True:
            if source.is_terminal and sys.stdout.isatty():
                print(">", end="", flush=True)
            chunk = await trio.to_thread.run_sync(source.read_some, abandon_on_cancel=True)
            records = []
            try:
                for line in splitter.lines(chunk):
                    # For Java, a carriage return ends a line too.
                    for text in line.removesuffix(b"\r").split(b"\r"):
                        records.append(reader.record(text.decode(errors="surrogateescape")))
            finally:  # the lines before an invalid one are sent
                await sender.send(records)
            if not chunk:
                break
    if sender.failed_count:
        raise ClientError(f"Could not send up to {count_text(sender.failed_count, 'record')}.")


class _Sender:
    """Connects when the first record is due, and again after a failure."""

    def __init__(
        self, cluster: Cluster, topic: str, properties: Mapping[str, str], is_sync: bool
    ) -> None:
        self._cluster, self._topic, self._is_sync = cluster, topic, is_sync
        self._acks = ACKS[choice(properties, "acks", *ACKS)]
        codecs = (codec.name.lower() for codec in Codec)
        self._codec = Codec[choice(properties, "compression.type", *codecs).upper()]
        self._is_idempotent = choice(properties, "enable.idempotence", "true", "false") == "true"
        self._timeout_ms = setting(properties, "request.timeout.ms", 30_000)
        self._batch_bytes = setting(properties, "batch.size", 16 * 1024)
        self._patience_s = setting(properties, "max.block.ms", 60_000) / 1000
        self._producer: Producer | None = None
        self.failed_count = 0  # an upper bound: other partitions may have accepted their share

    async def send(self, records: Sequence[Record]) -> None:
        """Send the records. With --sync, raises ClientError for the first that fails."""
        together: list[Record] = []
        for record in records:
            # A large record goes alone, so that its refusal does not take others with it.
            if (
                self._is_sync
                or len(record.key or b"") + len(record.value or b"") > self._batch_bytes
            ):
                await self._send_together(together)
                await self._send_together([record])
                together = []
            else:
                together.append(record)
        await self._send_together(together)

    async def _send_together(self, records: Sequence[Record]) -> None:
        if not records:
            return
        try:
            producer = self._producer or await self._start()
            await producer.write([(*each, None, None, ()) for each in records], now_ms())
        except ClientError as error:
            if self._is_sync:
                raise
            self._producer = None
            self.failed_count += len(records)
            print(
                f"ERROR Error when sending message to topic {self._topic}: {error}", file=sys.stderr
            )

    async def _start(self) -> Producer:
        await wait_for_brokers(self._cluster, 1, self._patience_s)
        self._producer = Producer(
            self._cluster,
            self._topic,
            random.Random(),
            acks=self._acks,
            codec=self._codec,
            idempotent=self._is_idempotent,
            timeout_ms=self._timeout_ms,
            batch_bytes=self._batch_bytes,
        )
        with trio.move_on_after(self._patience_s):
            await self._producer.start()
            return self._producer
        raise ClientError(f"The topic is not available after {self._patience_s:g} s.")
