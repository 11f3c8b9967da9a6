"""Records the directories that release 4063d1d leaves halfway through its repair of a gap.

    python -m tests.upgrades.half_repaired

That release fetches the records of a follower's gaps, which it lists in `kbroker.gaps`, and indexes
their aborted transactions only at the end. The archive has a folder for each cleanup policy, with
the follower's directory as `killed/` and as `stopped/`. The follower is also the controller.

With `delete`, an operator has deleted the segments of an aborted transaction. With `compact`, the
follower has compacted them, and takes that for gaps after a kill.
"""

import os
import shutil
import signal
import tempfile
from contextlib import suppress
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.storage.record.any_format import batches, records
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from tests.interop.quorum.nodes import BROKER, nodes, started
from tests.interop.replication import cluster_admin
from tests.kit.messages import set_configs

from .record import install, pack

COMMIT = "4063d1d"
ARCHIVE = f"{COMMIT}-half-repaired"
POLICIES = ("delete", "compact")
TOPIC = "t"
KEYS = 20
# Five records with such a value fill a segment.
COMMITTED, ABORTED = b"committed".ljust(130), b"aborted".ljust(130)
SETTINGS = {
    "log.index.size.max.bytes": "4096",
    "log.cleaner.enable": "false",
    "log.cleaner.backoff.ms": "100",
    "log.segment.delete.delay.ms": "0",
    # Without a checkpoint, a start after a kill recovers all segments.
    "log.initial.task.delay.ms": "3600000",
    "transaction.state.log.num.partitions": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "replica.fetch.max.bytes": "1024",
}
RESERVE = shutil.ignore_patterns("kbroker.reserve*")  # large, and created again by a start
CONFIGS = {
    "retention.ms": "-1",
    "internal.segment.bytes": "1024",
    "min.cleanable.dirty.ratio": "0",
    "follower.replication.throttled.replicas": "*",
}


def stored(directory):
    """Return the offset and value of each record in the topic's segments, without markers."""
    return [
        (record.offset, record.value)
        for path in sorted(directory.glob(f"{TOPIC}-0/*.log"))
        for header, batch in batches(memoryview(path.read_bytes()), partial_tail=True)
        for record in records(batch, header)
        if not header.is_control
    ]


def count(node, value):
    """Count the records with this value. Return -1 if a segment was replaced meanwhile."""
    with suppress(FileNotFoundError):
        return [each for _, each in stored(node.data)].count(value)
    return -1


def fill(bootstrap, policy):
    """Write all keys, abort other values for them, and commit as many new keys."""
    client = {"bootstrap.servers": bootstrap}
    admin = AdminClient(client)
    config = CONFIGS | {"cleanup.policy": policy}
    until(lambda: len(admin.list_topics(timeout=TIMEOUT_S).brokers) == 2)
    topic = NewTopic(TOPIC, 1, replica_assignment=[[2, 1]], config=config)
    admin.create_topics([topic])[TOPIC].result(TIMEOUT_S)
    write(Producer(client), COMMITTED, range(KEYS))
    producer = Producer({**client, "transactional.id": "writer"})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    write(producer, ABORTED, range(KEYS))
    producer.abort_transaction(TIMEOUT_S)
    producer.begin_transaction()
    write(producer, COMMITTED, range(KEYS, 2 * KEYS))
    producer.commit_transaction(TIMEOUT_S)


def write(producer, value, keys):
    for key in keys:
        producer.produce(TOPIC, value, f"{key:02}")
        assert producer.flush(TIMEOUT_S) == 0


def record(python, folder, policy, output):
    follower, leader = cluster = nodes(
        folder, ours=frozenset({1, 2}), count=2, settings=SETTINGS, roles={2: BROKER}
    )
    follower.python = leader.python = python
    follower.add_settings({"log.cleaner.enable": "true"})
    with started(cluster):
        fill(leader.bootstrap, policy)
        rate = {"follower.replication.throttled.rate": "500"}  # so that it can be stopped halfway
        request = set_configs(ResourceType.BROKER, "", rate)
        cluster_admin.ask(
            cluster, lambda client: client.ask_any(request, IncrementalAlterConfigsResponse)
        )
        if policy == "compact":
            until(lambda: count(follower, ABORTED) == 0)
        follower.kill()
        for segment in follower.data.glob(f"{TOPIC}-0/*.log"):
            if ABORTED in segment.read_bytes():
                segment.unlink()
        follower.add_settings({"log.cleaner.enable": "false"})
        follower.start()
        until(lambda: count(follower, ABORTED) >= KEYS // 2)
        follower.send(signal.SIGSTOP)
        leader.kill()
        shutil.copytree(follower.data, output / "killed", ignore=RESERVE)
        follower.send(signal.SIGCONT)
        follower.stop()
        shutil.copytree(follower.data, output / "stopped", ignore=RESERVE)


def main():
    os.environ["PYTHONSAFEPATH"] = "1"  # or the nodes would import this checkout
    with tempfile.TemporaryDirectory() as source, tempfile.TemporaryDirectory() as output:
        python = str(Path(install(COMMIT, source)).with_name("python"))
        for policy in POLICIES:
            record(python, Path(source, policy), policy, Path(output, policy))
        pack(output, ARCHIVE)


if __name__ == "__main__":
    main()
