"""Four settings and one habit against loss, and what is lost without each of them."""

import logging
import queue
import threading
import time

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.errors import KafkaError

from kbroker.testing import CheckFailed, broker, cluster

# Nodes are killed on purpose here, so the warnings about them are not news.
logging.getLogger("kbroker").setLevel(logging.ERROR)

RECORDS = 1000


def write(producer, topic, at_half=lambda: None):
    """Write the numbers from 0 on, and count those that the cluster confirms."""
    futures = []
    for number in range(RECORDS):
        if number == RECORDS // 2:
            producer.flush()  # what follows is under way when the leader dies
            at_half()
        futures.append(producer.send(topic, b"%d" % number))
        time.sleep(0.0005)
    confirmed = 0
    for future in futures:
        try:
            future.get(timeout=30)
            confirmed += 1
        except KafkaError:
            pass  # a program that only logs the error has lost the record
    producer.close()
    return confirmed


def read(topic):
    # kafka-python can raise an error if the leader that it has just looked up leaves the cluster.
    while (leader := partition(topic)["leader_id"]) >= 0 and not node(leader).is_running:
        time.sleep(0.1)
    consumer = KafkaConsumer(
        topic,
        bootstrap_servers=kafka.bootstrap,
        auto_offset_reset="earliest",
        consumer_timeout_ms=5000,
    )
    numbers = {int(record.value) for record in consumer}
    consumer.close()
    return numbers


def is_behind(consumer):
    """Whether there are records that it has not taken yet."""
    ends = consumer.end_offsets(consumer.assignment())
    return not ends or any(consumer.position(each) < end for each, end in ends.items())


def work(bootstrap, group, done, commits, dies_after=None):
    """Take jobs as they come, and do one after the other."""
    consumer = KafkaConsumer(
        "jobs",
        bootstrap_servers=bootstrap,
        group_id=group,
        auto_offset_reset="earliest",
        enable_auto_commit=commits == "by itself",
        auto_commit_interval_ms=20,
        max_poll_records=100,
    )
    waiting = queue.SimpleQueue()
    while is_behind(consumer) or not waiting.empty():
        for jobs in consumer.poll(timeout_ms=5000 if waiting.empty() else 0).values():
            for job in jobs:
                waiting.put(job)
        for _ in range(min(waiting.qsize(), 50)):  # slower than jobs come
            job = waiting.get()
            time.sleep(0.001)
            done.append(int(job.value))
            if len(done) == dies_after:
                consumer.close(autocommit=False)
                return
            if commits == "after the work":
                place = TopicPartition(job.topic, job.partition)
                consumer.commit({place: OffsetAndMetadata(job.offset + 1, "", -1)})


def tell(what, confirmed, topic):
    lost = RECORDS - len(read(topic))
    print(f"{what:<50} {confirmed:>9} {lost:>5}")
    return lost


def partition(topic):
    while True:
        try:
            return admin.describe_topics([topic])[0]["partitions"][0]
        except KafkaError:
            pass  # it has asked the node that hangs


def node(node_id):
    return kafka.nodes[node_id - 1]


def kill_leader(topic):
    """It hangs for a moment and dies with all that it was sent meanwhile."""
    leader = node(partition(topic)["leader_id"])
    leader.pause()
    threading.Timer(0.2, leader.kill).start()


def start_all():
    for each in kafka.nodes:
        if not each.is_running:
            each.start()


with cluster(nodes=3, settings={"replica.lag.time.max.ms": "1000"}) as kafka:
    admin = KafkaAdminClient(bootstrap_servers=kafka.bootstrap, request_timeout_ms=5000)
    safe = {"min.insync.replicas": "2"}
    unclean = {"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}
    for topic, copies, configs in (
        ("safe", 3, safe),
        ("one-copy", 1, {}),
        ("acks-1", 3, safe),
        ("no-retries", 3, safe),
        ("unclean", 2, unclean),
    ):
        spec = {"num_partitions": 1, "replication_factor": copies, "configs": configs}
        admin.create_topics({topic: spec})
    print(f"{'1000 records, and the leader dies':<50} confirmed  lost")

    # acks="all", retries and idempotence are the defaults of kafka-python 3, not of all clients.
    producer = KafkaProducer(bootstrap_servers=kafka.bootstrap)
    confirmed = write(producer, "safe", at_half=lambda: kill_leader("safe"))
    assert tell("with all four settings", confirmed, "safe") == 0
    start_all()

    producer = KafkaProducer(bootstrap_servers=kafka.bootstrap)
    confirmed = write(producer, "one-copy")
    node(partition("one-copy")["leader_id"]).kill()
    assert tell("replication.factor=1", confirmed, "one-copy") == RECORDS
    start_all()

    producer = KafkaProducer(bootstrap_servers=kafka.bootstrap, acks=1, enable_idempotence=False)
    leader = partition("acks-1")["leader_id"]
    followers = [each for each in kafka.nodes if each.id != leader]
    producer.partitions_for("acks-1")
    for each in followers:
        each.pause()  # they are busy for a moment
    confirmed = write(producer, "acks-1")
    node(leader).kill()
    for each in followers:
        each.resume()
    assert tell("acks=1, the copies are a second behind", confirmed, "acks-1") > 0
    start_all()

    producer = KafkaProducer(bootstrap_servers=kafka.bootstrap, retries=0, enable_idempotence=False)
    confirmed = write(producer, "no-retries", at_half=lambda: kill_leader("no-retries"))
    assert tell("retries=0", confirmed, "no-retries") > 0
    start_all()

    producer = KafkaProducer(bootstrap_servers=kafka.bootstrap)
    producer.partitions_for("unclean")
    replicas = partition("unclean")
    (follower,) = set(replicas["replica_nodes"]) - {replicas["leader_id"]}
    node(follower).pause()
    while len(partition("unclean")["isr_nodes"]) > 1:
        time.sleep(0.1)
    confirmed = write(producer, "unclean")
    node(replicas["leader_id"]).kill()
    node(follower).resume()
    assert tell("min.insync.replicas=1 and an unclean election", confirmed, "unclean") > 0
    start_all()
    admin.close()

with broker(topics=["jobs:1"]) as kafka:
    write(KafkaProducer(bootstrap_servers=kafka.bootstrap), "jobs")
    print()
    print(f"{'1000 jobs, and the consumer dies after 300':<50} done  lost")
    for commits in ("by itself", "after the work"):
        done = []
        work(kafka.bootstrap, commits, done, commits, dies_after=300)
        work(kafka.bootstrap, commits, done, commits)
        lost = RECORDS - len(set(done))
        print(f"{f'the consumer commits {commits}':<50} {len(set(done)):>4} {lost:>5}")
        assert (lost > 0) == (commits == "by itself")


def check(**settings):
    """Return the checker's report if it has errors. One request is refused."""
    try:
        with broker(topics=["orders:1"], check=True, allow=["risky-setting"]) as kafka:
            rule = kafka.faults.add(api="Produce", error="NOT_LEADER_OR_FOLLOWER", count=1)
            shop = KafkaProducer(bootstrap_servers=kafka.bootstrap, client_id="shop", **settings)
            shop.send("orders", b"1").get()
            kafka.wait.hits(rule)  # with acks=0, the producer does not wait for the broker
            shop.close()
    except CheckFailed as error:
        return str(error)
    return None


assert "write-abandoned" in check(acks=0, enable_idempotence=False)
assert check(acks="all") is None
