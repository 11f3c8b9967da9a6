"""A broker dies while records are written and read: who notices, and for how long?"""

import logging
import threading
import time
from itertools import pairwise

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer

from kbroker.testing import cluster

# Nodes are killed on purpose here, so the warnings about them are not news.
logging.getLogger("kbroker").setLevel(logging.ERROR)

acked = []  # (time, partition) of each record that the cluster has confirmed
read = []  # (time, number) of each record that the consumer has got
produced = threading.Event()


def produce(addresses):
    producer = KafkaProducer(bootstrap_servers=addresses)
    end = time.monotonic() + 8
    number = 0
    while time.monotonic() < end:
        future = producer.send("orders", key=b"%d" % (number % 100), value=b"%d" % number)
        future.add_callback(lambda where: acked.append((time.monotonic(), where.partition)))
        number += 1
        time.sleep(0.002)
    producer.close()
    produced.set()


def consume(addresses):
    consumer = KafkaConsumer(
        "orders", bootstrap_servers=addresses, group_id="billing", auto_offset_reset="earliest"
    )
    while not produced.is_set() or len(read) < len(acked):
        for records in consumer.poll(timeout_ms=5000).values():
            read.extend((time.monotonic(), int(record.value)) for record in records)
    consumer.close()


def longest_pause(times):
    return max(later - earlier for earlier, later in pairwise(times))


def draw(partitions):
    print("partition  node 1  node 2  node 3")
    for each in partitions:
        roles = {node: "copy" for node in each["replica_nodes"]} | {each["leader_id"]: "LEADER"}
        row = "".join(f"{roles.get(node, '-'):<8}" for node in (1, 2, 3))
        print(f"{each['partition_index']:<11}{row}".rstrip())


with cluster(nodes=3, topics=["orders:6"]) as kafka:
    admin = KafkaAdminClient(bootstrap_servers=kafka.bootstrap)
    partitions = admin.describe_topics(["orders"])[0]["partitions"]
    draw(partitions)

    threads = [threading.Thread(target=work, args=[kafka.bootstrap]) for work in (produce, consume)]
    for thread in threads:
        thread.start()
    time.sleep(4)
    victim = partitions[0]["leader_id"]
    lost_leaders = {each["partition_index"] for each in partitions if each["leader_id"] == victim}
    kafka.nodes[victim - 1].kill()
    killed_at = time.monotonic()
    for thread in threads:
        thread.join()

    after = [at for at, partition in acked if partition in lost_leaders and at > killed_at + 0.01]
    print()
    print(f"Node {victim} was killed. It led partitions {sorted(lost_leaders)}.")
    print(f"They had new leaders and took records again after {min(after) - killed_at:.2f} s.")
    print(f"Longest wait for a confirmation: {longest_pause([at for at, _ in acked]):.2f} s.")
    print(f"Longest wait for a record: {longest_pause([at for at, _ in read]):.2f} s.")

    print()
    draw(admin.describe_topics(["orders"])[0]["partitions"])
    admin.close()

    numbers = [number for _, number in read]
    print()
    print(f"{len(acked)} records were confirmed, and {len(set(numbers))} of them were read.")
    print(f"{len(numbers) - len(set(numbers))} were read twice.")
    assert sorted(numbers) == list(range(len(acked)))
