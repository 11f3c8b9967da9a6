"""Commands for which our scripts must have the output and exit status of Apache Kafka's tools.

Each scenario gets a new broker, except for those in WITHOUT_BROKER.
"""

import json
import re
import subprocess
import sys
from contextlib import closing, contextmanager

from confluent_kafka import Consumer, Producer

from kbroker import testing
from kbroker.common.releases.release import DEFAULT
from kbroker.compat.brokers import kbroker_command
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import until
from kbroker.local.cluster.layout import FreePorts

CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"
SERIALIZATION = "org.apache.kafka.common.serialization"


def topics(run):
    run.each(
        "kafka-topics $B",
        """
        --list
        --create --topic orders --partitions 3 --replication-factor 1
        --create --topic orders
        --create --topic orders --if-not-exists
        --create --topic=a.b --config retention.ms=5000 --config "cleanup.policy = compact,delete"
        --create -topic a_c --replica-assignment 1,1 stray
        --create --topic tuned --config segment.ms=600000 --config max.message.bytes=99999
        --create --topic x --partitions 0
        --create --topic x --replication-factor 0
        --create --topic x --replication-factor 32768
        --create --topic x --replication-factor 2 --if-not-exists
        --create --topic x --config retention.ms
        --create --topic x --config retention.ms=
        --create --topic x --config no.such=1
        --create --topic x --replica-assignment 7
        --create --topic "x y"
        --list
        --list --topic "a.*"
        --list --topic "orders, tuned"
        --list --topic order
        --list --topic "("
        --list --topic '${TOPIC}'
        --describe
        --describe --topic orders
        --describe --topic missing
        --describe --topic missing --if-exists
        --describe --topics-with-overrides
        --describe --under-replicated-partitions
        --describe --under-min-isr-partitions
        --describe --unavailable-partitions
        --describe --at-min-isr-partitions --unavailable-partitions --topic a_c
        --describe --topic-id 4L6g3nShT-eMCtK--X86sw
        --describe --topic-id AAAAAAAAAAAAAAAAAAAAAA --topic tuned
        --alter --topic orders --partitions 4
        --alter --topic "a.b|orders" --partitions 2
        --alter --topic a_c --partitions 3 --replica-assignment 1,1,1
        --alter --topic a_c --partitions 4 --replica-assignment 1,1,1,7
        --alter --topic missing --partitions 2
        --alter --topic missing --partitions 2 --if-exists
        --describe
        --delete --topic "a.*"
        --delete --topic missing
        --delete --topic missing --if-exists
        --list
        --list --describe
        --topic orders
        --create
        --delete
        --alter --topic orders
        --alter --topic orders --partitions 9 --config retention.ms=1
        --alter --topic orders --partitions 9 --replication-factor 1
        --create --topic x --replica-assignment 1 --partitions 1
        --create --topic x --if-exists
        --delete --topic orders --if-not-exists
        --delete --topic orders --exclude-internal
        --list --unavailable-partitions
        --describe --if-exists
        --describe --topics-with-overrides --unavailable-partitions
        --list --topic
        --lis
        --list $B
        --help
        """,
    )
    run("kafka-topics --list")
    run("kafka-topics")
    run("kafka-topics --version", compare="never")
    run("kafka-topics $B --create --topic x --partitions many", compare="never")
    described = run.prepare("kafka-topics $B --describe --topic tuned")
    run("kafka-topics $B --describe --topic-id {id}", id=re.findall(r"Id: (\S+)", described)[0])
    run.prepare("kafka-consumer-groups $B --reset-offsets --group g --topic tuned --to-latest")
    run.each("kafka-topics $B", "--list\n--list --exclude-internal")


def configs(run):
    run.prepare("kafka-topics $B --create --topic orders")
    run.prepare("kafka-topics $B --create --topic payments")
    (run.folder / "more.properties").write_text("segment.ms=600000\ncleanup.policy=compact\n")
    run.each(
        "kafka-configs $B",
        """
        --alter --entity-type topics --entity-name orders --add-config retention.ms=1000
        --alter --topic orders --add-config "cleanup.policy=[compact,delete], flush.ms = 5"
        --alter --topic payments --add-config-file $D/more.properties
        --describe --entity-type topics
        --alter --topic orders --delete-config flush.ms,retention.ms --add-config segment.ms=70000
        --describe --topic orders
        --describe --topic orders --all
        --describe --topic missing
        --alter --topic missing --add-config retention.ms=1
        --alter --topic orders --add-config retention.ms=soon
        --alter --topic orders --add-config retention.ms
        --alter --broker 1 --add-config log.retention.ms=9000
        --alter --entity-type brokers --entity-default --add-config log.retention.ms=8000
        --describe --entity-type brokers
        --describe --broker-defaults
        --describe --broker 7
        --describe --broker one
        --alter --group g --add-config consumer.session.timeout.ms=50000
        --describe --entity-type groups
        --describe --group missing
        --alter --client-metrics m --add-config interval.ms=5000
        --describe --entity-type client-metrics
        --alter --user alice --add-config producer_byte_rate=1024,consumer_byte_rate=20000000
        --alter --user-defaults --add-config request_percentage=12.5
        --alter --user bob --client app --add-config producer_byte_rate=5000
        --alter --entity-type users --entity-name bob --entity-type clients --entity-default --add-config producer_byte_rate=6000
        --alter --client app --add-config consumer_byte_rate=7000
        --alter --ip 127.0.0.2 --add-config connection_creation_rate=10
        --alter --user alice --add-config "SCRAM-SHA-512=[password=a=b,c]"
        --alter --user carol --add-config "SCRAM-SHA-256=[iterations=8192,password=secret]"
        --describe --user alice
        --describe --user-defaults
        --describe --entity-type clients
        --describe --user bob --client app
        --describe --entity-type ips
        --alter --user alice --delete-config producer_byte_rate
        --alter --user alice --delete-config producer_byte_rate
        --alter --user alice --delete-config SCRAM-SHA-512
        --alter --user alice --delete-config SCRAM-SHA-512
        --describe --user alice
        --alter --user alice --add-config "SCRAM-SHA-256=[iterations=4095,password=x]"
        --alter --user alice --add-config "SCRAM-SHA-256=[secret]"
        --alter --user alice --add-config "SCRAM-SHA-256=[password=x],producer_byte_rate=1"
        --alter --user-defaults --add-config "SCRAM-SHA-256=[password=x]"
        --alter --user alice --client app --add-config "SCRAM-SHA-256=[password=x]"
        --alter --user alice --add-config producer_byte_rate=fast
        --alter --user alice --add-config retention.ms=1
        --alter --entity-type users --add-config producer_byte_rate=1
        --alter --topic orders
        --alter --topic orders --add-config flush.ms=1 --add-config-file $D/more.properties
        --describe --topic orders --add-config flush.ms=1
        --describe --topic orders --entity-type topics
        --describe --topic orders --user alice
        --describe --entity-type topics --entity-default
        --describe --entity-type topics --entity-name orders --entity-name payments --alter
        --describe --entity-type broker-loggers
        --describe --entity-type things
        --describe
        """,  # noqa: E501
    )
    run('kafka-configs $B --alter --user alice --add-config "SCRAM-SHA-256=[password=x]"')
    # The order of these lines depends on the broker.
    run("kafka-configs $B --describe --entity-type users", compare="sorted")
    run("kafka-configs $B --describe --entity-type users --entity-type clients", compare="sorted")


def acls(run):
    alice = "--allow-principal User:alice"
    # The order of Kafka's lines depends on the addresses of objects in the JVM.
    run.each(
        "kafka-acls $B",
        f"""
        --list
        --add {alice} --operation Read --operation describeConfigs --topic orders
        --add {alice} --operation describe_configs --topic orders
        --add {alice} --operation Read --operation Write --topic orders
        --add {alice} --allow-host 10.0.0.1 --deny-principal User:bob --group g --cluster
        --add --deny-principal User:bob --deny-host 10.0.0.2 --operation Describe --delegation-token t
        --add {alice} --operation CreateTokens --user-principal User:bob
        --add --allow-principal User:p --producer --idempotent --topic t --transactional-id x
        --add --allow-principal User:c --consumer --topic pre --group pre --resource-pattern-type prefixed
        --add --allow-principal User:both --consumer --producer --topic t --group g --cluster
        --list
        --list --topic orders --cluster
        --list --topic prefix
        --list --topic prefix --resource-pattern-type match
        --list --principal User:bob --principal User:nobody
        --remove --force {alice} --operation Read --topic orders
        --remove --force --group g
        --remove --force --allow-principal User:p --producer --topic t
        --remove --force --topic pre --resource-pattern-type any
        --list
        --add --topic orders
        --add {alice}
        --remove --force
        --add {alice} --topic orders --resource-pattern-type match
        --add {alice} --topic orders --operation ClusterAction
        --add {alice} --topic orders --operation Fly
        --add {alice} --producer --group g
        --add {alice} --producer --topic t --operation Read
        --add {alice} --consumer --topic t
        --add {alice} --consumer --topic t --group g --cluster
        --add {alice} --idempotent --topic t
        --add {alice} --topic t --principal User:alice
        --list {alice}
        --list --add
        """,  # noqa: E501
        compare="sorted",
    )
    run(f"kafka-acls $B --add {alice} --topic one --operation Alter")
    run("kafka-acls $B --list --topic one")
    run.each(
        "kafka-acls $B",
        f"""
        --add --allow-principal alice --topic t
        --add {alice} --topic t --resource-pattern-type unknown
        --add {alice} --topic ""
        --remove --topic one
        """,
        compare="never",
    )
    run("kafka-acls $B --list --topic one")


def console(run):
    produce, consume = "kafka-console-producer $B --topic", "kafka-console-consumer $B"
    run(f"{produce} plain", "one\n\ntwo\r\nthrée\rfour")
    run(f"{produce} plain --sync --compression-codec --request-required-acks 1", "five\n")
    run(f"{produce} keys --property parse.key=true --property key.separator=:", "a:1:2\n:3\n")
    run(f"{produce} keys --reader-property parse.key=true", "b\t4\nno key\nc\t5\n")
    (run.folder / "reader.properties").write_text("parse.key=true\nparse.headers=true\n")
    reader = "--reader-config $D/reader.properties --reader-property null.marker=-"
    run(f"{produce} keys {reader}", "h:1,i:-,\tk\t-\n-\t-\tv\n")
    run(f"{produce} keys {reader} --reader-property ignore.error=true", "alone\nh\tk\tv\n")
    run(f"{produce} keys {reader}", "h\tk\tv\n")
    run(f"{produce} keys {reader}", "-:1\tk\tv\n")
    run(f"{produce} keys --reader-property headers.separator=:", "x\n")
    run(f"{produce} keys --reader-property null.marker=,", "x\n")
    run(f"{produce} keys --compression-codec rar", "x\n")
    run(f"{produce} keys --producer-property acks=2", "x\n")
    run(f"{produce} never", "")
    run.prepare("kafka-topics $B --create --topic small --config max.message.bytes=1000")
    run(f"{produce} small", f"before\n{'x' * 1_100_000}\nafter\n")
    run(f"{produce} small --sync", f"{'x' * 2000}\nnever\n")
    run(f"{produce} numbers", "\0\0\0\0\0\0\1\0\n\0\0\0\7\n@\0\0\0\0\0\0\0\n")
    run("kafka-console-producer $B", "x\n")
    run("kafka-topics $B --list --exclude-internal")
    fields = ("timestamp", "partition", "offset", "delivery", "epoch", "headers", "key")
    everything = " ".join(f"--formatter-property print.{each}=true" for each in fields)
    (run.folder / "format.properties").write_text("print.key=TRUE\nline.separator=;\\n\n")
    numbers = f"--topic numbers --value-deserializer {SERIALIZATION}"
    run.each(
        consume,
        f"""
        --topic plain --from-beginning --max-messages 6
        --topic keys --from-beginning --max-messages 7 {everything}
        --topic keys --from-beginning --max-messages 4 --property print.headers=true --property key.separator=- --property headers.separator=+ --property null.literal=NIL
        --topic keys --from-beginning --max-messages 2 --formatter-config $D/format.properties --property print.value=false
        --topic small --from-beginning --max-messages 2
        --topic plain --partition 0 --offset 3 --max-messages 2
        --topic plain --partition 0 --offset Earliest --max-messages 1
        --topic plain --partition 0 --from-beginning --max-messages 1
        --topic plain --partition 0 --offset 99 --max-messages 1 --consumer-property auto.offset.reset=earliest
        --topic plain --partition 0 --timeout-ms 200
        --topic plain --timeout-ms 200 --max-messages 1
        --topic plain --from-beginning --max-messages 0
        --topic plain --group g --from-beginning --max-messages 3
        --topic plain --command-property group.id=g --command-property enable.auto.commit=false --max-messages 1
        --topic plain --group g --max-messages 2
        --include "pl.*" --from-beginning --max-messages 1
        {numbers}.LongDeserializer --from-beginning --max-messages 3
        {numbers}.LongDeserializer --from-beginning --max-messages 3 --skip-message-on-error
        {numbers}.IntegerDeserializer --partition 0 --offset 1 --max-messages 1
        {numbers}.DoubleDeserializer --partition 0 --offset 2 --max-messages 1
        --topic plain --include plain
        --from-beginning
        --topic plain --offset 1
        --topic plain --partition 0 --offset -1
        --topic plain --partition 0 --offset 1 --from-beginning
        --topic plain --partition 0 --group g
        --include plain --partition 0
        --topic plain --group g --command-property group.id=h
        --topic plain --from-beginning --command-property auto.offset.reset=latest
        --topic plain --isolation-level sometimes
        --topic plain --formatter no.Such
        """,  # noqa: E501
    )
    run(f"{consume} --include 'small|plain' --from-beginning --max-messages 8", compare="sorted")
    producer = Producer({"bootstrap.servers": run.bootstrap, "transactional.id": "t"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("mixed", b"aborted")
    producer.flush()
    producer.abort_transaction()
    run.prepare(f"{produce} mixed", "kept\n")
    run.each(
        f"{consume} --topic mixed --from-beginning --max-messages 1",
        "--skip-message-on-error\n--isolation-level read_committed",
    )


def consumer_groups(run):
    run.prepare("kafka-topics $B --create --topic orders --partitions 3")
    long = "a-topic-with-a-long-name"
    produce = "kafka-console-producer $B --property parse.key=true --topic"
    run.prepare(f"{produce} orders", "".join(f"{key}\tv\n" for key in range(20)))
    run.prepare(f"{produce} {long}", "k\tv\n")
    (run.folder / "plan.csv").write_text("orders,0,2\norders,1,99\n")
    reset = "--reset-offsets --group billing"
    run.each(
        "kafka-consumer-groups $B",
        f"""
        --list
        --describe --group billing
        {reset} --topic orders --shift-by 1
        {reset} --topic orders --topic {long} --to-earliest --execute
        {reset} --all-topics --to-latest
        {reset} --all-topics --to-current --dry-run
        {reset} --topic orders:0,2 --to-offset 3 --execute
        {reset} --topic orders --shift-by -1 --export
        {reset} --topic orders --to-datetime 2001-01-01T00:00:00.000
        {reset} --topic orders:1 --to-datetime 2201-01-01T00:00:00.000+01:00
        {reset} --topic orders --by-duration PT1H
        --reset-offsets --group a-group-with-a-long-name --from-file $D/plan.csv --execute
        --reset-offsets --all-groups --all-topics --to-current --export
        --list
        --list --state
        --list --type --state empty,Stable
        --list --type consumer
        --describe --all-groups
        --describe --group billing --offsets --verbose
        --describe --group billing --members
        --describe --group billing --state
        --delete-offsets --group billing --topic orders:0 --topic {long}
        --delete-offsets --group missing --topic orders:0
        --describe --group billing
        --list --state asleep
        --list --type share
        --list --group billing
        --describe
        --describe --group billing --all-groups
        --describe --group billing --members --state
        --describe --group billing --state empty
        --delete --group billing --topic orders
        --delete-offsets --group billing
        {reset} --to-latest
        {reset} --all-topics
        {reset} --all-topics --to-latest --to-earliest
        {reset} --all-topics --to-latest --execute --dry-run
        """,
    )
    run(f"kafka-consumer-groups $B {reset} --topic missing --to-latest", compare="never")
    with member(run, "billing", "classic"), member(run, "modern", "consumer"):
        run.each(
            "kafka-consumer-groups $B",
            f"""
            --list --type --state stable
            --describe --group billing --group modern
            --describe --group billing --members
            --describe --group billing --group modern --members --verbose
            --describe --group billing --group modern --state --verbose
            {reset} --all-topics --to-latest --execute
            --delete-offsets --group billing --topic orders
            --delete --group billing --group missing --group a-group-with-a-long-name
            """,
        )
    run("kafka-consumer-groups $B --delete --group billing")
    run("kafka-consumer-groups $B --list")


@contextmanager
def member(run, group, protocol):
    settings = {"group.id": group, "group.protocol": protocol, "enable.auto.commit": False}
    if protocol == "consumer":
        settings["group.instance.id"] = "fixed"
    with closing(Consumer({"bootstrap.servers": run.bootstrap, **settings})) as consumer:
        consumer.subscribe(["orders"])
        describe = f"kafka-consumer-groups $B --describe --group {group} --state"
        until(lambda: [consumer.poll(0.05)] and len(consumer.assignment()) == 3)
        until(lambda: "Stable" in run.prepare(describe))
        yield


def cluster(run):
    run("kafka-broker-api-versions $B")
    run("kafka-broker-api-versions")
    run.each(
        "kafka-cluster",
        """
        cluster-id $B
        cluster-id $B --command-c /dev/null
        list-endpoints $B --include-fenced-brokers
        unregister $B --id 7
        unregister-controller $B -i 7
        unregister $B
        cluster-id
        cluster-id $B stray
        rename $B
        """,
    )
    run("kafka-cluster api-versions $B", compare="never")


def offsets(run):
    run.prepare("kafka-topics $B --create --topic wide --partitions 11")
    run.prepare("kafka-topics $B --create --topic t")
    run.prepare("kafka-topics $B --create --topic compact --config cleanup.policy=compact")
    run.prepare("kafka-console-producer $B --topic t", "a\nb\nc\n")
    run.prepare("kafka-consumer-groups $B --describe --group none")  # creates an internal topic
    run.each(
        "kafka-get-offsets $B",
        """
        --time latest
        --exclude-internal-topics --topic-partitions :0
        --topic t --time earliest
        --topic t --time -1
        --topic t --time 1
        --topic t --time 99999999999999
        --topic t --time earliest-local
        --topic t --time latest-tiered
        --topic compact --time max-timestamp
        --topic t --time soon
        --topic "w.*,t" --partitions 0,10
        --topic t --partitions 5
        --topic t --partitions x
        --topic missing
        --topic-partitions wide:1,wide:3-5,wide:9-,t
        --topic-partitions wide:-2
        --topic-partitions wide:x
        --topic-partitions t --topic t
        """,
    )

    def delete(*entries, **others):
        names = ("topic", "partition", "offset")
        partitions = [dict(zip(names, each, strict=False)) for each in entries]
        text = json.dumps({"partitions": partitions, **others})
        (run.folder / "offsets").write_text(text)
        run.text += f"# {text}\n"
        # Kafka's tool lists the partitions in another order each time.
        run("kafka-delete-records $B --offset-json-file $D/offsets", compare="sorted")

    delete(("t", 0, 1), ("wide", 10, 0), ("wide", 2, -1), ("wide", 3, 7), version=1)
    delete(("compact", 0, 0))
    delete(("t", 0, 2), ("t", 0, 3))
    delete(("t", 0, 2), version=2)
    delete(("t", 0, 2), ("wide", 0))
    delete()
    run("kafka-get-offsets $B --topic t --time -2")
    delete(("t", 0, -1))
    run("kafka-delete-records $B --offset-json-file $D/missing")
    run("kafka-delete-records $B")


@contextmanager
def _node_with_a_controller_listener(run):
    """Start a node, and provide the address of its controller."""
    with FreePorts(1) as free:
        controller = f"127.0.0.1:{free.ports[0].controllers}"
        run.bootstrap = f"127.0.0.1:{free.ports[0].clients}"
        command = kbroker_command(sys.executable, "serve", DEFAULT)
        command += [
            f"--set=listeners=PLAINTEXT://{run.bootstrap},CONTROLLER://{controller}",
            f"--set=controller.quorum.voters=1@{controller}",
            f"--data={run.folder}/data",
        ]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as node:
            try:
                assert any(line.startswith("ready:") for line in node.stdout)
                yield controller
            finally:
                node.kill()


def quorum(run):
    with _node_with_a_controller_listener(run) as controller:
        run.each(
            "kafka-metadata-quorum $B describe",
            """
            --status
            --replication
            --re --human-readable
            --status --human-readable
            --status --replication
            """,
        )
        run("kafka-metadata-quorum $B describe")
        line = "kafka-metadata-quorum --bootstrap-controller {address} describe --status"
        run(line, address=controller)
        run(line, address=run.bootstrap)


def a_stopped_broker(run):
    with testing.cluster(nodes=3) as kafka:
        run.bootstrap = kafka.nodes[0].bootstrap
        create = "kafka-topics $B --create --topic"
        run.prepare(f"{create} lost --replica-assignment 3,1")
        run.prepare(f"{create} short --replica-assignment 1:3,1:2 --config min.insync.replicas=2")
        kafka.wait.isr("short")
        kafka.stop(3)
        until(lambda: " fenced" in run.prepare("kafka-cluster list-endpoints $B --include-f"))
        until(lambda: "none" in run.prepare("kafka-topics $B --describe"))
        run.each(
            "kafka-topics $B --describe",
            """
            --topic short,lost
            --under-replicated-partitions
            --under-min-isr-partitions
            --at-min-isr-partitions
            --unavailable-partitions
            """,
        )
        run("kafka-cluster list-endpoints $B", compare="sorted")
        run("kafka-cluster list-endpoints $B --include-fenced-brokers", compare="sorted")
        run("kafka-cluster unregister $B --id 3")


def no_broker(run):
    run.bootstrap = f"127.0.0.1:{free_ports(1)[0]}"
    (run.folder / "short").write_text("default.api.timeout.ms=100\nrequest.timeout.ms=100\n")
    for line in (
        "kafka-topics --list",
        "kafka-configs --describe --topic t",
        "kafka-acls --list",
        "kafka-cluster cluster-id",
        "kafka-broker-api-versions",
        "kafka-consumer-groups --list --timeout 100",
        "kafka-console-consumer --topic t --timeout-ms 100",
        "kafka-console-producer --topic t --max-block-ms 100",
        "kafka-console-producer --topic t --max-block-ms 100 --sync",
    ):
        run(f"{line} $B --command-config $D/short", "record\n", compare="never")


def storage(run):
    node = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n"
    node += "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093\n"
    static = "controller.quorum.voters=1@127.0.0.1:9093"
    dynamic = "controller.quorum.bootstrap.servers=127.0.0.1:9093"
    for name, quorum in zip("abcde", (static, static, dynamic, dynamic, dynamic), strict=True):
        (run.folder / f"{name}.properties").write_text(
            f"{node}{quorum}\nlog.dirs={run.folder}/{name}\n"
        )
    run.each(
        "kafka-storage format",
        f"""
        -c $D/a.properties
        -t {CLUSTER_ID}
        -t {CLUSTER_ID} -c $D/missing.properties
        -t {CLUSTER_ID} -c $D/a.properties --add-scram SCRAM-SHA-256=[name=alice]
        -t {CLUSTER_ID} -c $D/a.properties -S SCRAM-SHA-256=[name=alice,password=secret]
        -t {CLUSTER_ID} -c $D/a.properties
        --ignore-formatted --cluster-id={CLUSTER_ID} --config $D/a.properties
        -g -t MkU3OEVBNTcwNTJENDM2Qg -c $D/a.properties
        -t {CLUSTER_ID} -c $D/b.properties --release-version 3.9
        -t {CLUSTER_ID} -c $D/c.properties --standalone --feature group.version=0
        -t {CLUSTER_ID} -c $D/d.properties --no-initial-controllers
        -t {CLUSTER_ID} -c $D/e.properties -I 1@127.0.0.1:9093:MkU3OEVBNTcwNTJENDM2Qg
        """,
    )
    assert re.fullmatch(r"\w[\w-]{21}\n", run("kafka-storage random-uuid", compare="never").stdout)


WITHOUT_BROKER = (quorum, a_stopped_broker, no_broker, storage)
SCENARIOS = (topics, configs, acls, console, consumer_groups, cluster, offsets, *WITHOUT_BROKER)
