"""Records the data directories of a release, with a clean install of its commit.

    python -m tests.upgrades.record COMMIT [KAFKA_RELEASE]

COMMIT.tar.xz, or COMMIT-as-KAFKA_RELEASE.tar.xz, gets `killed/`, as a crash leaves it, `stopped/`,
after a clean stop, and `seen.json`, which is what a stock client saw of that release. From a967a02
on, `more.json` has what more_state.py observes, and from a59a9a0 on, `later.json` has what
later_state.py does. From 5c374ad on, retention has emptied one of its topics.

Without KAFKA_RELEASE, COMMIT-cluster.tar.xz gets the first three of these for three nodes. The
earliest release that has it is 3b0a95f. COMMIT-seeded.tar.xz gets what seeded.py describes.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import time
from functools import partial
from pathlib import Path

import trio
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource

from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.local.secure.registry import LOGIN_VARIABLE
from kbroker.services.registry import REGISTRY_URL_VARIABLE

from . import later_state, more_state, seeded, three_nodes

SETTINGS = {
    # As in Kafka, a crash forgets a DeleteRecords that came after the last checkpoint.
    "log.initial.task.delay.ms": "0",
    "log.flush.start.offset.checkpoint.interval.ms": "100",
    "log.flush.offset.checkpoint.interval.ms": "100",
    "log.index.size.max.bytes": "4096",
    "offsets.topic.num.partitions": "2",
    "transaction.state.log.num.partitions": "2",
    "offsets.retention.minutes": str(2**31 - 1),
}
CLUSTER_SETTINGS = {**SETTINGS, "min.insync.replicas": "2"}
TOPICS = ("orders:2:retention.ms=-1", "latest:1:cleanup.policy=compact")
PARTITIONS = (("orders", 0), ("orders", 1), ("latest", 0))
WITHOUT_TRANSACTIONS = ("987d2f2",)
WITHOUT_MORE_STATE = ("987d2f2", "845df91")
WITHOUT_LATER_STATE = (*WITHOUT_MORE_STATE, "a967a02")
WITHOUT_RETENTION = (*WITHOUT_LATER_STATE, "a59a9a0", "5353e01", "ea1d59a")


def observe(bootstrap):
    """Return the cluster id, topic overrides, committed offsets and committed records."""
    client = {"bootstrap.servers": bootstrap}
    admin = AdminClient(client)
    seen = {"cluster": admin.list_topics(timeout=TIMEOUT_S).cluster_id}
    resources = [ConfigResource("topic", name) for name in ("orders", "latest")]
    for resource, entries in admin.describe_configs(resources).items():
        seen[resource.name] = {k: v.value for k, v in entries.result().items() if v.source == 1}
    options = {"enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
    consumer = Consumer({**client, **options, "group.id": "readers"})
    consumer.list_topics(timeout=TIMEOUT_S)  # or it waits 500 ms before it asks for the leaders
    partitions = [TopicPartition(*each, offset=-2) for each in PARTITIONS]  # from the beginning
    consumer.assign(partitions)
    records, ends = [], []
    while len(ends) < len(partitions):
        each = consumer.poll(TIMEOUT_S)
        place = [each.topic(), each.partition(), each.offset()]
        if each.error():
            assert each.error().code() == KafkaError._PARTITION_EOF
            ends.append(place)
        else:
            records.append(
                [*place, repr((each.key(), each.value(), each.headers(), each.timestamp()))]
            )
    offsets = [each.offset for each in consumer.committed(partitions, TIMEOUT_S)]
    consumer.close()
    return seen | {"records": sorted(records), "ends": sorted(ends), "committed": offsets}


def fill(bootstrap, commit):
    client = {"bootstrap.servers": bootstrap}
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        producer = Producer({**client, "enable.idempotence": True, "compression.type": codec})
        for topic, partition in PARTITIONS:
            producer.produce(topic, codec * 40, codec, partition, headers={"by": "José"})
        assert producer.flush(TIMEOUT_S) == 0
    admin = AdminClient(client)
    for each in admin.delete_records([TopicPartition("orders", 1, 2)]).values():
        each.result()
    consumer = Consumer({**client, "group.id": "readers"})
    consumer.commit(offsets=[TopicPartition(*each, 3) for each in PARTITIONS], asynchronous=False)
    consumer.close()
    if commit not in WITHOUT_TRANSACTIONS:
        producer = Producer({**client, "transactional.id": "writer"})
        producer.init_transactions(TIMEOUT_S)
        for end in (producer.abort_transaction, producer.commit_transaction):
            producer.begin_transaction()
            producer.produce("orders", end.__name__, partition=0)
            producer.flush(TIMEOUT_S)
            end(TIMEOUT_S)


def install(commit, source):
    """Install a commit into a new environment, and return the path of its `kbroker`."""
    archive = subprocess.check_output(["git", "archive", commit])
    subprocess.run(["tar", "-xC", source], input=archive, check=True)
    subprocess.run([sys.executable, "-m", "venv", f"{source}/.venv"], check=True)
    pip = [f"{source}/.venv/bin/pip", "install", "--quiet", f"{source}[registry,security]"]
    subprocess.run(pip, check=True)
    return f"{source}/.venv/bin/kbroker"


def record_emptied(port, producer_id, output):
    topic, count = later_state.EMPTIED, later_state.BATCHES
    trio.run(later_state.produce, port, producer_id, range(count), topic)
    until(Path(output, f"stopped/{topic}-0/{count:020}.producers").exists)


def record_more(commit, release, ports, url, output):
    trio.run(partial(more_state.fill, *ports, has_new_groups=release != "3.9"))
    more_state.fill_registry(url)
    if commit in WITHOUT_LATER_STATE:
        trio.run(more_state.store_forbidden_value, ports[0])
    else:
        registered = later_state.register_schemas(url)
        schemas = later_state.observe_schemas(url, registered)
        later = [trio.run(later_state.fill, ports[0]), registered, schemas]
        Path(output, "later.json").write_text(json.dumps(later), "utf-8")
        if commit not in WITHOUT_RETENTION:
            record_emptied(ports[0], later[0], output)
    more = [trio.run(more_state.observe, *ports), more_state.observe_registry(url)]
    Path(output, "more.json").write_text(json.dumps(more), "utf-8")


def record(program, output, commit, release=None):
    has_more, ports = commit not in WITHOUT_MORE_STATE, free_ports(2)
    settings, topics, option = SETTINGS, TOPICS, "--listen=127.0.0.1:0"
    if has_more:
        settings, topics = settings | more_state.settings(*ports), topics + more_state.TOPICS
        option = "--registry=127.0.0.1:0"
    if commit not in WITHOUT_LATER_STATE:
        topics += later_state.TOPICS
    if commit not in WITHOUT_RETENTION:
        settings = settings | {"log.retention.check.interval.ms": "1000"}
        topics += later_state.EMPTIED_TOPICS
    words = ["serve", option, f"--data={output}/stopped", *([f"--as={release}"] if release else [])]
    words += [f"--topic={each}" for each in topics]
    words += [f"--set={key}={value}" for key, value in settings.items()]
    with subprocess.Popen([program, *words], stdout=subprocess.PIPE, text=True) as broker:
        try:
            told = {}
            while "=" in (line := broker.stdout.readline().strip()):
                told.update([line.split("=", 1)])
            bootstrap = line.split()[-1].split(",")[0]
            fill(bootstrap, commit)
            if has_more:
                url = told[REGISTRY_URL_VARIABLE].replace(
                    "//", f"//{told.get(LOGIN_VARIABLE, '')}@"
                )
                record_more(commit, release, ports, url, output)
            Path(output, "seen.json").write_text(json.dumps(observe(bootstrap)), "utf-8")
            time.sleep(2)  # for the checkpoints
            broker.send_signal(signal.SIGSTOP)
            shutil.copytree(f"{output}/stopped", f"{output}/killed")
        finally:
            broker.send_signal(signal.SIGCONT)
            broker.terminate()
    pack(output, f"{commit}-as-{release}" if release else commit)


def record_cluster(program, output, commit):
    folder = f"{output}/stopped"
    with three_nodes.running([program], folder, CLUSTER_SETTINGS, TOPICS) as ports:
        bootstrap, pids = f"{more_state.HOST}:{ports[0]}", three_nodes.pids(folder)
        fill(bootstrap, commit)
        for node, port in zip(three_nodes.NODES, ports, strict=True):  # for several leader epochs
            trio.run(three_nodes.lead_by, node, port, PARTITIONS)
        Path(output, "seen.json").write_text(json.dumps(observe(bootstrap)), "utf-8")
        time.sleep(2)  # for the checkpoints
        try:
            for pid in pids:
                os.kill(pid, signal.SIGSTOP)
            shutil.copytree(folder, f"{output}/killed")
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)
    for log in Path(output).glob("*/node*/log"):
        log.unlink()
    pack(output, f"{commit}-cluster")


def pack(output, archive):
    with tarfile.open(Path(__file__).with_name(f"{archive}.tar.xz"), "w:xz") as tar:
        for name in sorted(os.listdir(output)):
            tar.add(f"{output}/{name}", name)


def main(commit, release=None):
    with tempfile.TemporaryDirectory() as source:
        program = install(commit, source)
        with tempfile.TemporaryDirectory() as output:
            record(program, output, commit, release)
        if release is None:
            with tempfile.TemporaryDirectory() as output:
                record_cluster(program, output, commit)
            with tempfile.TemporaryDirectory() as output:
                seeded.record_seeded(program, output)
                pack(output, f"{commit}-seeded")


if __name__ == "__main__":
    main(*sys.argv[1:])
