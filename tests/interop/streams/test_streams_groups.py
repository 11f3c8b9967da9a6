"""Kafka Streams with group.protocol=streams, and Kafka's tools for its groups."""

import re
import time
from collections import Counter
from contextlib import closing
from functools import partial

import pytest
from confluent_kafka import Producer

from kbroker import testing
from kbroker.compat import apache
from kbroker.compat.behaviour.groups import fetch_offsets
from kbroker.compat.checking import CHECKS
from kbroker.compat.clients.conftest import create_topic
from kbroker.compat.kit.waiting import TIMEOUT_S, comes_to
from kbroker.compat.tool_process import run_tool
from kbroker.wire.messages.streams_group_describe import (
    StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
)
from tests.interop.committed import read_committed
from tests.interop.writer import Writer
from tests.kit.unguarded import connect_unguarded

from .application import GROUP, PARTITIONS, SHUT_DOWN, Application
from .inputs import checked_input

pytestmark = [pytest.mark.java, pytest.mark.client("java")]

PROTOCOL = {"group.protocol": "streams"}
SETTINGS = {
    "auto.create.topics.enable": "false",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "group.streams.initial.rebalance.delay.ms": "0",
    "group.streams.assignment.interval.ms": "0",
    "group.streams.min.heartbeat.interval.ms": "1",
    "group.streams.heartbeat.interval.ms": "200",
    "group.streams.min.session.timeout.ms": "1",
    "group.streams.num.standby.replicas": "1",
}


def describe(broker):
    with connect_unguarded(broker.host, broker.port) as raw:
        request = StreamsGroupDescribeRequest(group_ids=[GROUP])
        return raw.ask(request, 0, StreamsGroupDescribeResponse).groups[0]


def await_instances(broker, count):
    """Wait until so many members share the active tasks evenly, and the standbys exist."""

    def look():
        group = describe(broker)
        shares = [member.assignment for member in group.members]
        active = [sum(len(ids.partitions) for ids in each.active_tasks) for each in shares]
        standby = sum(len(ids.partitions) for each in shares for ids in each.standby_tasks)
        return group.group_state, active, standby

    comes_to(look, ("Stable", [2 * PARTITIONS // count] * count, PARTITIONS * (count > 1)))


def produce(broker, *values):
    producer = Producer({"bootstrap.servers": broker.bootstrap})
    for value in values:
        producer.produce("in", value, partition=0)
    assert producer.flush(TIMEOUT_S) == 0


def values(broker, topic, quiet_s=2):
    return Counter(each for _, each in read_committed(broker.bootstrap, topic, PARTITIONS, quiet_s))


def counts(broker):
    records = read_committed(broker.bootstrap, "counted", 1, 1)
    return Counter({key: int(value) for key, value in records})


def test_a_streams_application_counts_records_and_kafkas_tools_manage_its_group(
    new_broker, tmp_path
):
    broker = new_broker(SETTINGS)

    def tool(name, *words):
        return run_tool(name, "--bootstrap-server", broker.bootstrap, *words)

    streams_groups = partial(tool, "streams-groups", "--group", GROUP)
    with closing(Application(broker.bootstrap, tmp_path, PROTOCOL)) as application:
        instance = application.start("one")
        produce(broker, b"a1", b"a2", b"b1")
        comes_to(lambda: counts(broker), {b"a": 2, b"b": 1})
        assert re.search(rf"{GROUP}\s+Streams\s+streams", tool("groups", "--list"))
        assert re.search(rf"{GROUP}\s+Stable", tool("streams-groups", "--list", "--state"))
        assert "0:[0,1,2]; 1:[0,1,2]" in streams_groups("--describe", "--members")
        assert re.search(r"\sin\s+0\s+0\s", streams_groups("--describe", "--offsets"))
        instance.terminate()
        comes_to(lambda: describe(broker).group_state, "Empty")
    streams_groups("--reset-offsets", "--input-topic", "in:0", "--to-offset", "1", "--execute")
    with connect_unguarded(broker.host, broker.port) as raw:
        (topic,) = (each for each in fetch_offsets(raw, GROUP).topics if each.name == "in")
        assert topic.partitions[0].committed_offset == 1
    assert "successful" in streams_groups("--delete-offsets", "--input-topic", "in:0").lower()
    assert f"{GROUP}-counts-changelog" in tool("topics", "--list")
    streams_groups("--delete", "--delete-all-internal-topics")
    comes_to(lambda: GROUP in tool("groups", "--list") + tool("topics", "--list"), False)


@pytest.mark.full
def test_with_the_defaults_for_tests_an_application_waits_for_a_late_source_topic(tmp_path):
    with (
        testing.broker(settings={"auto.create.topics.enable": False}, check=CHECKS.is_on) as broker,
        closing(Application(broker.bootstrap, tmp_path, PROTOCOL, has_input=False)) as application,
    ):
        instance = application.start("one")
        comes_to(lambda: describe(broker).group_state, "NotReady")
        time.sleep(2)
        create_topic(broker.bootstrap, "in", PARTITIONS)
        produce(broker, b"a1")
        comes_to(lambda: instance.poll() or counts(broker), {b"a": 1})


@pytest.mark.full
@pytest.mark.parametrize("guarantee", ["at_least_once", "exactly_once_v2"])
@pytest.mark.finds("key-in-two-partitions:topic=in", because="Writer spreads one key evenly")
def test_no_record_is_lost_while_instances_come_go_and_die(new_broker, tmp_path, guarantee):
    broker = new_broker(SETTINGS | {"group.streams.session.timeout.ms": "8000"})
    settings = PROTOCOL | {"processing.guarantee": guarantee, "commit.interval.ms": 500}
    with closing(Application(broker.bootstrap, tmp_path, settings)) as application:
        writer = Writer("librdkafka", broker.bootstrap, "in", PARTITIONS, rate=20)
        try:
            one = application.start("one", "application.server=localhost:1")
            await_instances(broker, 1)
            two = application.start("two", "application.server=localhost:2")
            application.start("three")
            await_instances(broker, 3)
            broker.kill()
            broker.start()
            await_instances(broker, 3)
            one.kill()
            await_instances(broker, 2)
            two.terminate()
            await_instances(broker, 1)
            writer.finish()
        finally:
            writer.kill()
        written = checked_input(writer, broker.bootstrap, PARTITIONS)
        initials = Counter(value[:1] for value in written.elements())
        comes_to(lambda: written - values(broker, "copied"), {})
        comes_to(lambda: initials - counts(broker), {})
        if guarantee == "exactly_once_v2":
            assert (values(broker, "copied", 5), counts(broker)) == (written, initials)


@pytest.mark.full
def test_a_static_instance_rejoins_and_a_fatal_error_shuts_down_all_instances(new_broker, tmp_path):
    if not apache.chosen().behaviour.has_static_streams_members:
        pytest.skip("this release has no static members in streams groups")
    broker = new_broker(SETTINGS)
    with closing(Application(broker.bootstrap, tmp_path, PROTOCOL)) as application:
        one, two = application.start("one"), application.start("two", "group.instance.id=i")
        await_instances(broker, 2)
        two.terminate()
        two.wait(TIMEOUT_S)
        assert [each.member_epoch for each in describe(broker).members if each.instance_id] == [-2]
        two = application.start("two", "group.instance.id=i")
        await_instances(broker, 2)
        produce(broker, b"fatal")
        assert [each.wait(TIMEOUT_S) for each in (one, two)] == [SHUT_DOWN] * 2
