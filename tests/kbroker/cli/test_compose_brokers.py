"""Brokers that are started with the environments of compose files."""

import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest
from confluent_kafka.admin import AdminClient

from kbroker.compat.kit.waiting import TIMEOUT_S, attempts
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER
from kbroker.local.cluster.layout import FreePorts
from tests.kbroker.services.web.serving import KBROKER, started

pytestmark = pytest.mark.slow


def test_three_zookeeper_brokers_form_one_cluster_with_one_more_variable():
    with FreePorts(3) as free, ExitStack() as stack, ThreadPoolExecutor() as threads:
        voters = ",".join(f"{i}@127.0.0.1:{p.controllers}" for i, p in enumerate(free.ports, 1))

        def start(node_id):
            node = started(
                "serve",
                KAFKA_BROKER_ID=str(node_id),
                KAFKA_ZOOKEEPER_CONNECT="zookeeper:2181",
                KAFKA_LISTENERS=f"PLAINTEXT://localhost:{free.ports[node_id - 1].clients},",
                KAFKA_AUTHORIZER_CLASS_NAME="kafka.security.authorizer.AclAuthorizer",
                KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND="true",
                KAFKA_CREATE_TOPICS="t:2:3" if node_id == 1 else "",
                KAFKA_CONTROLLER_QUORUM_VOTERS=voters,
            )
            return stack.enter_context(node)

        first, _ = threads.map(start, (1, 2))
        admin = AdminClient({"bootstrap.servers": first["KAFKA_BOOTSTRAP_SERVERS"]})
        assert "t" not in admin.list_topics(timeout=TIMEOUT_S).topics
        start(3)
        # Each response may come from another broker, whose metadata may be older.
        for _ in attempts("topic t and three brokers"):
            found = admin.list_topics(timeout=TIMEOUT_S)
            if "t" in found.topics and len(found.brokers) == 3:
                break
        assert [each.host for each in found.brokers.values()] == ["localhost"] * 3
        assert [sorted(p.replicas) for p in found.topics["t"].partitions.values()] == [
            [1, 2, 3]
        ] * 2


def test_bitnamis_users_can_log_in_and_find_the_topics_of_the_environment():
    with started(
        "serve",
        KAFKA_CFG_LISTENERS="SASL_PLAINTEXT://127.0.0.1:0",
        KAFKA_CFG_INTER_BROKER_LISTENER_NAME="SASL_PLAINTEXT",
        KAFKA_CLIENT_USERS="a,b",
        KAFKA_CLIENT_PASSWORDS='1,x"]2',
        KAFKA_CREATE_TOPICS="t:2:3,..:1:1",
    ) as found:
        for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"):
            login = {"sasl.mechanism": mechanism, "sasl.username": "b", "sasl.password": 'x"]2'}
            address = {"bootstrap.servers": found["KAFKA_BOOTSTRAP_SERVERS"]}
            admin = AdminClient({"security.protocol": "SASL_PLAINTEXT", **address, **login})
            topics = admin.list_topics(timeout=TIMEOUT_S).topics
            assert {name: len(each.partitions) for name, each in topics.items()} == {"t": 2}


def test_an_authorizer_that_would_block_the_quorum_ends_the_start():
    with FreePorts(2) as free:
        own, other = (each.controllers for each in free.ports)
        variables = {
            "KAFKA_LISTENERS": f"PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{own}",
            "KAFKA_CONTROLLER_QUORUM_VOTERS": f"1@127.0.0.1:{own},2@127.0.0.1:{other}",
            "KAFKA_AUTHORIZER_CLASS_NAME": STANDARD_AUTHORIZER,
        }
        done = subprocess.run(
            [*KBROKER, "serve"],
            env=os.environ | variables,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
        )
    assert (done.returncode, "User:ANONYMOUS is not in super.users" in done.stderr) == (1, True)


@contextmanager
def three_kept_nodes(folder, *options):
    """Yield a function that runs a command against the nodes, and returns its output."""
    with FreePorts(3) as free, ExitStack() as stack, ThreadPoolExecutor() as threads:
        voters = ",".join(f"{i}@127.0.0.1:{p.controllers}" for i, p in enumerate(free.ports, 1))

        def start(node_id):
            port, controller_port = free.ports[node_id - 1][:2]
            node = started(
                *("serve", *options),
                KAFKA_NODE_ID=str(node_id),
                KAFKA_LISTENERS=f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}",
                KAFKA_LOG_DIRS=str(folder / str(node_id)),
                KAFKA_CONTROLLER_QUORUM_VOTERS=voters,
            )
            return stack.enter_context(node)

        first, *_ = threads.map(start, (1, 2, 3))

        def run(line):
            words = [*KBROKER, *line.split(), f"--bootstrap={first['KAFKA_BOOTSTRAP_SERVERS']}"]
            options = {"input": "a\n", "text": True, "timeout": TIMEOUT_S}
            return subprocess.check_output(words, **options)

        yield run


def minimum_of(run):
    described = json.loads(run("configs describe --all --broker=1 --json"))
    return next(each["value"] for each in described if each["name"] == "min.insync.replicas")


def test_a_new_kept_cluster_needs_two_replicas_and_a_topic_with_one_still_works(tmp_path):
    with three_kept_nodes(tmp_path) as run:
        assert minimum_of(run) == "2"
        run("produce single")
        assert run("consume single --from-beginning --max=1") == "a\n"
        assert json.loads(run("cluster status --json"))["under_min_isr"] == 0


def test_a_cluster_that_began_with_a_minimum_of_one_keeps_it(tmp_path):
    for options in (["--set=min.insync.replicas=1"], []):
        with three_kept_nodes(tmp_path, "--as=3.9", *options) as run:
            assert minimum_of(run) == "1"
