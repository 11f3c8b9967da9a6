"""A seed, and the data that a release has made of it. The earliest such release is adb190b."""

import json
import subprocess
from pathlib import Path

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from kbroker.compat.kit.waiting import TIMEOUT_S

KEPT = {"retention.ms": -1}
ORDER = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}
SETTINGS = {"transaction.state.log.num.partitions": "1", "log.index.size.max.bytes": "4096"}
LINES = [
    {"subject": "orders-value", "type": "AVRO", "schema": ORDER},
    {"topic": "orders", "partitions": 2, "configs": KEPT},
    {"topic": "orders", "key": "k", "value": {"id": 1}},
    {"topic": "mixed", "configs": KEPT},
    {"topic": "mixed", "value": "a", "headers": {"by": "José"}},
    {"topic": "mixed", "gap": 3},
    {"topic": "mixed", "transaction": "commit", "records": [{"value": {"total": 12.5}}]},
    {"topic": "emptied", "configs": KEPT},
    {"topic": "emptied", "value": "deleted"},
    {"topic": "exported", "configs": KEPT, "key_encoding": "text", "value_encoding": "base64"},
    {"Partition": 0, "Offset": 5, "Key": "user", "Value": "YQ=="},
]
# The start fails at the second record, which is too large.
FAILING_LINES = [
    {"topic": "t", "partitions": 2, "configs": KEPT | {"max.message.bytes": 1000}},
    {"topic": "t", "value": "a", "partition": 0},
    {"topic": "t", "value": "v" * 2000, "partition": 1},
]


def write_seed(path, lines):
    Path(path).write_text("".join(f"{json.dumps(each)}\n" for each in lines), "utf-8")
    return path


def record_seeded(program, output):
    """Make `whole/`, which clients have used since, and `failed/`, each with its seed beside it."""

    def start(name, lines):
        seed = write_seed(f"{output}/{name}.jsonl", lines)
        words = ["serve", "--port=0", "--registry=0", f"--data={output}/{name}", f"--seed={seed}"]
        words += [f"--set={key}={value}" for key, value in SETTINGS.items()]
        return subprocess.Popen([program, *words], stdout=subprocess.PIPE, text=True)

    with start("failed", FAILING_LINES) as broker:
        assert broker.wait(TIMEOUT_S) != 0
    with start("whole", LINES) as broker:
        try:
            ready = next(each for each in broker.stdout if each.startswith("ready: "))
            client = {"bootstrap.servers": ready.split()[-1]}
            producer, admin = Producer(client), AdminClient(client)
            producer.produce("mixed", "client")
            assert producer.flush(TIMEOUT_S) == 0
            for each in admin.delete_records([TopicPartition("emptied", 0, 1)]).values():
                each.result()
        finally:
            broker.terminate()
