"""The parts of the benchmarks. Each is one table on one of the two pages, with its method.

Titles and methods name the sizes of `Sizes()`, so only those may be written to a page.
"""

from dataclasses import replace
from typing import NamedTuple

from tests.bench.rows import Row
from tests.bench.sizes import REPLICATED_JIT_SHARE_MAX, UNSYNCED_TIMES, Sizes
from tests.kit.slow_disk import SYNC_MS

FLAT = 1.25  # end over beginning; two equal runs differ by this much
_FULL = Sizes()

USERS_PAGE = "docs/benchmarks.md"  # tables that help to choose a broker
CONTRIBUTORS_PAGE = "tests/bench/README.md"  # tables that guard against regressions


class Part(NamedTuple):
    method: str
    rows: tuple[Row, ...]
    page: str = USERS_PAGE

    @property
    def groups(self) -> frozenset[str]:
        return frozenset(row.group for row in self.rows)


def _row(name: str, title: str, unit: str, digits: int = 2, **targets: float | None) -> Row:
    group = name.partition(".")[0]
    return Row(name=name, group=group, title=title, unit=unit, digits=digits, **targets)


def _beside(name: str, title: str, peer: str, limit: float | None = None):
    return _row(name, title, "CPU-s"), _row(
        f"{name}.ratio", f"{title}, over {peer}", "x", limit=limit
    )


def _work(name: str, title: str, rate: float | None = None, cpu: float | None = None):
    return (
        _row(f"{name}.rate", title, "MB/s", 1, ratio=rate),
        _row(f"{name}.cpu", f"{title}: CPU", "CPU-s/GB", ratio=cpu),
    )


def _requests(name: str, title: str, rate: float | None, ratio: float):
    return (
        _row(f"{name}.rate", title, "requests/s", 0, limit=rate),
        _row(f"{name}.cpu", f"{title}: CPU", "requests/CPU-s", 0, ratio=ratio),
    )


def _schema_commands(kind: str, title: str, encode: float, decode: float):
    for way, command, limit in (("encode", "produce", encode), ("decode", "consume", decode)):
        name = f"schemas.{kind}.{way}"
        yield _row(name, f"{title}: `{command} --{way}`", "CPU-s")
        yield _row(f"{name}.ratio", "the same, over the script", "x", limit=limit)


def _growth(group: str, title: str):
    for what in ("append", "fetch"):
        yield _row(f"{group}.{what}.ms", f"{title}: {what}", "ms")
        growth = _row(f"{group}.{what}", f"{title}: {what}, over the small case", "x", limit=FLAT)
        yield replace(growth, is_on_page=False)


def _p99(group: str, meanwhile: str):
    for what in ("append", "fetch"):
        yield _row(f"{group}.{what}", f"p99 of another client's {what} {meanwhile}", "ms")


def _cost(group: str, feature: str, limit: float):
    for what, title in (("produce", "Produce"), ("fetch", "Fetch")):
        yield _row(f"{group}.{what}", f"CPU of a small {title} with {feature}", "x", limit=limit)


def _replicated(partitions: int, title: str):
    yield _row(f"replication.{partitions}.warm-up", f"{title}: warm-up", "GB", 1)
    yield from _work(f"replication.{partitions}.warm", f"{title}, warm", 1)


def _synced(way: str, title: str, ratio=None, single=None, pipelined=None):
    yield _row(f"syncing.{way}.1", f"{title}: one partition", "MB/s", 1, ratio=ratio)
    yield _row(f"syncing.{way}.12", f"{title}: twelve partitions", "MB/s", 1, ratio=ratio)
    yield _row(f"syncing.{way}.single", f"{title}: one record at a time", "/s", 0, ratio=single)
    yield _row(f"syncing.{way}.pipelined", f"{title}: pipelined records", "/s", 0, ratio=pipelined)


def _paced(name: str, title: str, delay_ms: float | None):
    yield _row(f"slow-disk.{name}.rate", title, "/s", 0, limit=950)
    yield _row(f"slow-disk.{name}.delay", f"{title}: median delay", "ms", 0, limit=delay_ms)


def _pauses(way: str, event: str):
    for role, title in (
        ("leader", "partitions that it led"),
        ("leader and active controller", "the same, if it was the active controller"),
        ("follower", "partitions that it followed"),
        ("coordinator", "groups that it coordinated"),
    ):
        yield _row(f"failover.{way} {role}", f"{event}: {title}", "s")


_PAIRED = (
    "For the CPU of a request with a feature, a broker with it and a plain `kbroker serve` take "
    f"turns on one core. The figure is the median ratio of {_FULL.pairs} pairs of turns."
)

PARTS = {
    "start": Part(
        "The first two rows time the same starts. A start with 10,000 partitions ends when all "
        "have a leader and a record is accepted. Each partition holds records, and before "
        "`kill -9` one of them is not synced.",
        (
            _row("start", "start to ready", "s", limit=0.35, ratio=1 / 15),
            _row("start.first-record", "start until a record in a new topic is acknowledged", "s"),
            _row("idle", "memory, idle", "MB", 0, limit=45),
            _row("start-10k.clean", "10,000 partitions: start after a clean stop", "s", 1, limit=3),
            _row("start-10k.killed", "10,000 partitions: start after `kill -9`", "s", 1, limit=4),
            _row("start-10k.stop", "10,000 partitions: clean stop", "s", 1, ratio=1 / 3),
            _row("start-10k.rss", "10,000 partitions: memory", "MB", 0),
            _row("create-1000.each", "create 1,000 topics, one per request", "s", limit=1.15),
            _row("create-1000.one", "create 1,000 topics in one request", "s", limit=3),
        ),
    ),
    "throughput": Part(
        "One long-lived Java producer writes to one partition with `acks=1` and default batches. "
        "librdkafka reads with `fetch.queue.backoff.ms=10`, because its default pause makes a "
        "faster broker look slower. Single records have 100 B, and are warm after 20,000 requests.",
        (
            *_work("produce.fresh", "produce 1 KB records, first GB", 1.5, 1 / 3),
            *_work("produce.warm", "produce 1 KB records, fourth GB", 1, 0.6),
            *_work("small", "produce 100 B records, after 250 MB to warm up", 1, 0.6),
            *_work("consume", "consume 1 GB", 1, 0.5),
            _row("rss", "memory after 2 GB of records", "MB", 0, limit=90),
            _row("single.first", "one record at a time: the first 1,000", "ms", 0, ratio=0.2),
            _row("single.p50", "one record at a time, warm: p50", "ms", ratio=1.5),
            _row("single.p99", "one record at a time, warm: p99", "ms", ratio=1),
        ),
    ),
    "syncing": Part(
        "Synced is kbroker's default with `--data`, and Apache Kafka with "
        "`log.flush.interval.messages=1`. Unsynced is `--no-sync`, and Apache Kafka's default. "
        f"Each broker has one long-lived Java producer, which writes {_FULL.synced_bytes // 10**6} "
        "MB of 1 KB records in a run, with `acks=all` and default batches. Other records have "
        f"100 B. A run has {_FULL.synced_records:,} of them one at a time. librdkafka pipelines "
        f"{_FULL.pipelined:,} with a request for each, for at most "
        f"{_FULL.pipelined_ms_max / 1000:g} s. Unsynced runs are {UNSYNCED_TIMES} times as large. "
        "The brokers take turns, after warming up as in the part `replication`, but with at most "
        f"{_FULL.synced_warm_ups_max} synced runs. On the slow disk, a sleep of {SYNC_MS} ms "
        "replaces each sync, and such sleeps overlap freely. There, clients have their defaults, "
        f"Apache Kafka is not warmed up, and a run lasts about {_FULL.slow_run_ms / 1000:g} s, "
        "except for the first records. A rate counts what is acknowledged by then, and a record "
        "that is still waiting counts with its delay so far. The steady records have keys, and go "
        f"to twelve partitions. The consumer commits each of {_FULL.pipelined:,} records.",
        (
            *_synced("on", "synced", 1.3, 1.1, 4),
            *_synced("off", "unsynced"),
            *_paced("paced", "slow disk: librdkafka sends 1,000 records a second", 3 * SYNC_MS),
            *_paced("cluster", "slow disk: the same on three nodes", None),
            _row("slow-disk.commits", "slow disk: asynchronous commits", "/s", 0, limit=8_000),
            _row("slow-disk.first", "slow disk: first records to 100 partitions", "s", limit=0.2),
            _row("slow-disk.java", "slow disk: Java writes to 100 partitions", "MB/s", 1, limit=20),
        ),
    ),
    "keyed": Part(
        "librdkafka writes 600,000 keyed JSON values of about 40 B to one partition, in batches of "
        "up to 10,000. A run is the mean of three passes, after two that warm up a JVM. "
        "The large batch "
        "has 48,000 keys without values, and goes to a compacted topic while another client sends "
        "ApiVersions every millisecond.",
        (
            _row("keyed.ordinary", "an ordinary topic", "CPU-s", ratio=1),
            _row("keyed.compacted", "a compacted topic", "CPU-s", ratio=1),
            _row("keyed.headers", "the same with lz4 and two headers", "CPU-s", ratio=1),
            _row("keyed.zstd", "a topic that compresses them with zstd", "CPU-s", ratio=1),
            _row(
                "keyed.old", "an ordinary topic, lz4, timestamps of an hour ago", "CPU-s", ratio=1
            ),
            _row("keyed.small.zstd", "batches of 100 records with zstd", "CPU-s", ratio=1),
            _row("keyed.small.gzip", "the same with gzip", "CPU-s", ratio=1),
            _row("keyed.cleaning", "compacting them to 100,000 keys", "CPU-s", ratio=1),
            _row("keyed.search", "300 searches by time in lz4 batches", "CPU-s", ratio=1),
            _row("keyed.search.time", "the time that they take", "s"),
            _row("keyed.ping", "longest ping during a batch of 1 MB", "ms", 1, limit=10),
            _row("keyed.uncompiled", "an ordinary topic, installed without a compiler", "CPU-s"),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "producers": Part(
        f"In a cell, a new producer writes {_FULL.codec_small_records:,} JSON values of 100 B or "
        f"{_FULL.codec_large_records} of 50 KB to one partition, with its default batch size. "
        f"The brokers take turns, after {_FULL.codec_warm_ups} passes of the Java client to warm "
        "up. The CPU of Apache Kafka's compiler is left out. The median is that of one run of "
        f"every cell. The {_FULL.codec_candidates} cells with the highest ratios then run "
        f"{_FULL.codec_repeats} more times, and only these runs decide the worst.",
        (
            _row("producers.median", "CPU over Apache Kafka's: the median cell", "x"),
            _row("producers.worst", "the worst cell", "x", limit=1.5),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "requests": Part(
        "The load comes from 50 connections, each with one request in flight. A Produce or Fetch "
        "carries one record. Apache Kafka is measured after its compiler has become idle.",
        (
            *_requests("produce-50", "Produce, `acks=1`", 35_000, 1.2),
            *_requests("fetch-50", "Fetch at advancing offsets", None, 1.2),
            *_requests("metadata-50", "Metadata of 10 partitions", None, 1.5),
        ),
    ),
    "growth": Part(
        "A time is the median of 2,000 appends or fetches of a 64 KB batch. The plot starts at a "
        "1 GB log, one partition or one connection, which comes first, when a JVM may not be warm. "
        "Fetches are spread over the log, so they read the disk where the page cache has lost it.",
        (
            *_growth("growth-log", "10 GB of log"),
            *_growth("growth-partitions", "10,000 partitions"),
            *_growth("growth-connections", "5,000 connections"),
            _row("cold.rate", "read 2 GB that is not in the page cache", "MB/s", 0),
            *_p99("cold", "during that read"),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "stalls": Part(
        "One client asks for a large response that is not cached, while another sends ApiVersions "
        "every millisecond. A figure is the median of five requests, after two to warm up.",
        (
            _row("stalls.groups", "DescribeGroups of 2,000: longest ping", "ms", 1, limit=50),
            _row("stalls.groups.response", "DescribeGroups of 2,000: response", "ms", 0),
            _row("stalls.metadata", "Metadata, 10,000 partitions: longest ping", "ms", 1, limit=50),
            _row("stalls.metadata.response", "Metadata, 10,000 partitions: response", "ms", 0),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "expansion": Part(
        "One client sends a small Produce with zstd, while another sends ApiVersions every "
        f"millisecond. The zeros are {_FULL.expanded_records} records of 900 kB for each of ten "
        f"partitions. The headers are {_FULL.expanded_headers:,} in one record. A stall is the "
        "broker's largest CPU time during one ping. A figure is the median of three requests, "
        "after one to warm up. For JSON, twelve clients each send a batch of 2.5 MB at once.",
        (
            _row("expansion.zeros", "zeros: stall", "ms", 0, limit=100),
            _row("expansion.zeros.cpu", "zeros: CPU", "ms", 0),
            _row("expansion.headers", "headers: stall", "ms", 0, limit=100),
            _row("expansion.headers.cpu", "headers: CPU", "ms", 0),
            _row("expansion.json.cpu", "JSON from twelve clients: CPU", "ms", 0),
            _row(
                "expansion.uncompiled.zeros",
                "zeros, no compiled scanner: stall",
                "ms",
                0,
                limit=500,
            ),
            _row("expansion.uncompiled.zeros.cpu", "zeros, no compiled scanner: CPU", "ms", 0),
            _row(
                "expansion.uncompiled.headers",
                "headers, no compiled scanner: stall",
                "ms",
                0,
                limit=500,
            ),
            _row("expansion.uncompiled.headers.cpu", "headers, no compiled scanner: CPU", "ms", 0),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "deletion": Part(
        f"One request deletes {_FULL.deleted_acls:,} ACLs, each by an exact filter. The stall is "
        "measured as in the part `expansion`.",
        (
            _row("deletion.acls", "DeleteAcls: stall", "ms", 0, limit=250),
            _row("deletion.acls.cpu", "DeleteAcls: CPU", "ms", 0),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "rolls": Part(
        f"One Produce makes {_FULL.rolled_partitions} partitions roll by `segment.ms`, while "
        "another client sends ApiVersions every millisecond.",
        (
            _row("rolls.first", "first roll after a restart: longest ping", "ms", 1, ratio=3),
            _row("rolls.first.response", "first roll after a restart: response", "ms", 0),
            _row("rolls.later", "next roll: longest ping", "ms", 1, ratio=3),
            _row("rolls.later.response", "next roll: response", "ms", 0),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "wide": Part(
        "A figure is the broker's CPU, without that of Java's compiler. The brokers take turns, "
        "after three runs to warm up. Half of the topics have a retention of their own, and the "
        "request asks for synonyms. The consumer is librdkafka, which has no fetch session. The "
        "compacted records have 170 B. A single record is a batch of its own, which is the worst "
        "case for a read of a compacted topic: kbroker looks at each batch's header.",
        (
            _row("wide.configs", "DescribeConfigs of 500 topics", "CPU-ms", 0, ratio=1),
            _row("wide.fetch", "a record to a consumer of 1,000 partitions", "CPU-ms", 1, ratio=1),
            _row("wide.keys", "compact a million different keys", "CPU-s", 1, ratio=1),
            _row(
                "wide.read",
                f"read {_FULL.wide_batches:,} single records of a compacted topic",
                "CPU-ms",
                0,
            ),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "transactions": Part(
        "A small transaction has one record in each of two partitions. The large ones follow a GB "
        "of the same to warm up. The compacted log has 1 KB records with 100,000 keys. kbroker's "
        "time to compact it includes up to a second until its cleaner sees the changed settings.",
        (
            _row("transactions.first", "small transactions, the first 500", "/s", 0, ratio=2),
            _row("transactions.warm", "small transactions, after 3,000 more", "/s", 0, ratio=1),
            *_work("transactions.within", "1 KB records, committed every 100 ms", 1, 0.5),
            _row("cleaning.time", "compact 1 GB", "s", 1, ratio=1),
            _row("cleaning.cpu", "compact 1 GB: CPU", "CPU-s", 1, ratio=1),
            *_p99("cleaning", "during compaction"),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "groups": Part(
        "Idle members use KIP-848, and each sends a heartbeat every five seconds. Ten Java share "
        "consumers read a GB of 1 KB records from one partition, after 100 MB to warm up.",
        (
            _row("consumer-group.cpu", "1,000 idle members: CPU", "% of a core", 0, limit=3),
            _row("consumer-group.rss", "1,000 idle members: added memory", "MB", 1, limit=20),
            *_work("share", "share consumers", 1, 0.5),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "security": Part(
        f"Brokers and clients have RSA 2048 certificates. One GB warms the broker up. {_PAIRED}",
        (
            *_work("tls.produce", "produce 1 KB records over TLS", 1, 1),
            *_work("tls.consume", "consume them", 1, 1),
            _row("handshakes", "1,000 TLS handshakes at once", "s", 1),
            *_cost("acls", "10,000 ACLs", 1.05),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "series": Part(
        "A figure is the median of 20 tests, after ten to warm up. The last row is that of ten.",
        (
            _row("series.fixture", "a test's wait for set-up and teardown", "ms", 1, limit=10),
            _row("series.cluster", "the same for a cluster of three", "ms", 0, limit=100),
            _row("series.librdkafka", "the whole test with librdkafka", "ms", 0, ratio=0.75),
            _row("series.aiokafka", "the whole test with aiokafka", "ms", 0, ratio=0.75),
            _row("series.kafka_python", "the whole test with kafka-python", "ms", 0, ratio=0.75),
            _row("fresh-test", "with aiokafka on a fresh broker, without its start", "ms", 0),
        ),
    ),
    "fixtures": Part(
        f"The state that is reset has 10 topics and 10,000 records. {_PAIRED} Both have the JIT "
        "on, or both off. The rows from `broker()` to restore use the fixtures' default.",
        (
            *_cost("journal", "`--control`", 1.15),
            _row("journal.batch", "CPU of a Produce of 16 KB with `--control`", "x", limit=1.15),
            *_cost("metrics", "`--metrics`", 1.03),
            _row("control.fixture", "start and stop `broker()`", "ms", 0, limit=40),
            _row("control.secure", "the same with `secure=True`", "ms", 0, limit=300),
            _row("control.reset", "reset", "ms", 0, limit=50),
            _row("control.snapshot", "snapshot", "ms", 0, limit=50),
            _row("control.restore", "restore", "ms", 0, limit=50),
            _row("registry.start", "startup time that `--registry` adds", "s", limit=0.5),
            _row("registry.memory", "memory that `--registry` adds", "MB", 0, limit=40),
            _row("registry.lookup", "lookup by id among 10,000 schemas, over 100", "x", limit=1.2),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "checker": Part(
        "A figure is the median ratio of three pairs of runs with and without `--check`, each "
        "with up to 200 MB of 1 KB records. The times follow a pair to warm up.",
        (
            _row("check.produce", "time to produce", "x", limit=2),
            _row("check.consume", "time to consume", "x", limit=2),
            _row("check.keyed", "CPU if every record has a different key", "x", limit=2),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "reading": Part(
        f"One partition has {_FULL.read_records:,} keyed JSON values of 150 B, in lz4 batches of "
        "1,000. The commands take turns, and print to a file. A figure is the median of three "
        "turns, and counts the CPU of the reader with its start, not that of the broker. "
        "The console is already running, and begins at the newest record.",
        (
            _row("reading.kcat", "kcat prints the values", "CPU-s"),
            _row("reading.consume", "`kbroker consume` prints them", "CPU-s"),
            _row("reading.consume.ratio", "`kbroker consume`, over kcat", "x", limit=3),
            _row("reading.kcat.json", "`kcat -J` prints the records as JSON", "CPU-s"),
            _row("reading.consume.json", "`kbroker consume --json` prints them", "CPU-s"),
            _row("reading.search", "the console finds the oldest by its id", "CPU-s"),
            _row("reading.search.ratio", "the console's search, over kcat", "x", limit=2),
            _row("reading.search.registry.ratio", "the same with a registry", "x", limit=2),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "moving": Part(
        f"The records are JSON orders of 170 B: {_FULL.command_records:,} for a command, and "
        f"{_FULL.fixture_records:,} for a fixture. A figure is the median of {_FULL.moving_pairs} "
        "alternating pairs. A command counts with its start and without the broker, and kcat "
        "produces an export's bare values. A fixture counts the test's process and the broker, and "
        "a seed also the broker's start. librdkafka gets its JSON from the module `json`.",
        (
            *_beside("moving.produce", "`kbroker produce`", "kcat", limit=2),
            *_beside("moving.produce.keyed", "with keys", "kcat"),
            *_beside("moving.produce.json", "`produce --json` of an export", "kcat", limit=4),
            *_beside("moving.consume", "`kbroker consume`", "kcat"),
            *_beside("moving.consume.json", "`consume --json`", "`kcat -J`"),
            *_beside("moving.export", "`kbroker topics export`", "kcat", limit=4),
            *_beside("moving.load", "`topics load` of that export", "kcat", limit=4),
            *_beside("moving.copy", "`topics copy`", "a pipe from kcat to kcat", limit=2),
            *_beside("moving.seed", "a seed of objects", "librdkafka", limit=2),
            *_beside("moving.texts", "`kafka.produce` of texts", "librdkafka"),
            *_beside("moving.objects", "`kafka.produce` of dicts", "librdkafka"),
            *_beside("moving.records", "`kafka.records`", "librdkafka"),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "schemas": Part(
        f"There are {_FULL.schema_records:,} orders of about 170 B. The script is "
        "`schema_peer.py`: confluent-kafka with fastavro, jsonschema-rs or protobuf. A figure is "
        f"the median of {_FULL.schema_pairs} alternating pairs, and counts the CPU of a command "
        "with its start, or that of the registry.",
        (
            *_schema_commands("avro", "Avro", 2, 2),
            *_schema_commands("json", "JSON Schema", 3, 2),
            *_schema_commands("protobuf", "Protobuf", 2, 2),
            _row("schemas.version", f"a new Avro version after {_FULL.schema_versions:,}", "ms", 0),
            _row("schemas.version.ratio", "the same, over one after 10", "x", limit=3),
        ),
        page=CONTRIBUTORS_PAGE,
    ),
    "image": Part(
        "The image runs under Podman, and has its base's Python, whichever one runs the "
        "benchmarks. Apache Kafka runs without a container.",
        (
            _row("image.first-record", "start until a record is acknowledged", "s", ratio=1 / 3),
            _row("image.list", "`kafka-topics --list`", "s", ratio=1 / 4),
            _row("image.rss", "memory, idle", "MB", 0, limit=60),
            _row("image.size", "unpacked size, without the base image", "MB", 0, limit=140),
        ),
    ),
    "libraries": Part(
        "The libraries start the installed command `kbroker`. Further starts are the median of 200 "
        "in a row, and of 30 with a test between them. Spring's embedded Kafka starts eight times.",
        (
            _row("libraries.first", "the first broker of a run", "ms", 0),
            _row("libraries.further", "each further broker, back to back", "ms", 0),
            _row("libraries.after_a_test", "each further broker, after a test of 100 ms", "ms", 1),
        ),
    ),
    "failover": Part(
        "Settings are the defaults, so writes are synced. A Java producer writes with `acks=all` "
        "while three groups commit offsets. A pause is the longest time without an "
        "acknowledgement, and includes the client's retry backoff.",
        (
            *_pauses("killed", "a node gets `kill -9`"),
            *_pauses("stopped", "a node stops cleanly"),
            _row("failover.nobody", "all nodes keep running, for comparison", "s"),
        ),
    ),
    "replication": Part(
        "Each cluster has one long-lived Java producer, which writes 1 KB records with `acks=all` "
        f"to three replicas, in runs of {_FULL.replicated_bytes / 1e6:.0f} MB. Both topics are on "
        "the same cluster. Apache Kafka warms up on each until its compiler takes under "
        f"{REPLICATED_JIT_SHARE_MAX * 100:.0f} % of its CPU, with at most "
        f"{_FULL.replicated_warm_ups_max} runs. Then the clusters take turns. CPU is the sum of "
        "the three nodes. A run of single records has 5,000 of 100 B, after 1,000 to warm up.",
        (
            *_work("replication.1.first", "one partition, first run"),
            *_replicated(1, "one partition"),
            *_replicated(12, "twelve partitions"),
            _row("replication.p50", "one record at a time, warm: p50", "ms"),
            _row("replication.p99", "one record at a time, warm: p99", "ms"),
        ),
    ),
}
GROUPS = frozenset[str]().union(*(part.groups for part in PARTS.values()))
