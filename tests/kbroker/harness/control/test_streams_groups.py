"""Waits, faults, the clock, eviction and `kbroker groups` with a streams group."""

import json
import subprocess
import sys

import pytest

from kbroker.testing import WaitTimeout
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.streams_group_describe import StreamsGroupDescribeRequest
from tests.kbroker.broker.coordinators.group.streams.streams_group import join_request, stateful

from .clients import ask

SMALL = {"offsets.topic.num.partitions": 1}
pytestmark = pytest.mark.kafka(topics={"in": 2, "small": 1, "log": 2}, settings=SMALL)


def join(kafka, **fields):
    topology = stateful()
    topology.subtopologies[0].source_topics.append("small")
    ask(kafka, FindCoordinatorRequest(coordinator_keys=["g"]))
    return ask(kafka, join_request("one", topology=topology, **fields))


def test_wait_and_evict_work_with_the_members_of_a_streams_group(kafka):
    assert join(kafka, instance_id="i").active_tasks  # without an initial delay
    kafka.wait.group("g", members=1, lag=0)
    assert kafka.groups()["g"].members[0].partitions == [("in", 0), ("in", 1), ("small", 0)]
    kafka.produce("in", [b"a"])
    with pytest.raises(WaitTimeout, match="lag of 1"):
        kafka.wait.group("g", lag=0, timeout=0)
    assert kafka.evict("g", "i") == ["one"]
    assert kafka.groups()["g"].state == "Empty"


def test_advancing_the_clock_expires_a_dead_streams_member_and_then_its_group(kafka):
    join(kafka)
    kafka.clock.advance(60)
    assert kafka.groups() == {}


def test_a_fault_rule_for_one_streams_group_does_not_affect_another(kafka):
    for api in ("StreamsGroupHeartbeat", "StreamsGroupDescribe"):
        kafka.faults.add(api=api, group="g", error="NOT_COORDINATOR", count=1)
    assert not join(kafka, group_id="h").error_code
    assert [join(kafka).error_code for _ in range(2)] == [ErrorCode.NOT_COORDINATOR, 0]
    groups = ask(kafka, StreamsGroupDescribeRequest(group_ids=["g", "h"])).groups
    assert [each.group_id for each in groups if each.error_code] == ["g"]


@pytest.mark.slow
def test_the_groups_command_shows_tasks_and_resets_offsets(kafka):
    def groups(*words):
        command = [
            sys.executable,
            "-m",
            "kbroker",
            "groups",
            *words,
            "--bootstrap",
            kafka.bootstrap,
        ]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout

    join(kafka)
    assert "0_0,0_1" in groups("describe", "g", "--members")
    (shown,) = json.loads(groups("describe", "--all-groups", "--json"))
    assert (shown["type"], shown["members"][0]["process_id"]) == ("streams", "one")
    kafka.evict("g")
    groups("reset-offsets", "g", "--topic", "small", "--to-latest", "--execute")
    assert kafka.groups()["g"].offsets == {("small", 0): 0}
