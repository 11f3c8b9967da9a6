"""The single provocations: errors after the work, holds, short fetches, redelivery, odd logs."""

import argparse
import json
import shlex
from concurrent.futures import ThreadPoolExecutor

import pytest

from kbroker.cli import control
from kbroker.cli.shared.operations import fields_of
from kbroker.client.errors import Disconnected
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.harness.control.rules import (
    FILL_DISK,
    ISOLATE,
    REQUEST,
    RULES_MAX,
    Effect,
    FaultRule,
    Rules,
)
from kbroker.harness.control.targets import Filter
from kbroker.storage.record.batch import batches
from kbroker.testing import ControlError, InvalidArgument, broker
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest

from .clients import Clients, ask, send, values

MAX_TIMESTAMP = -3  # in ListOffsets
SMALL = {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
pytestmark = pytest.mark.kafka(topics={"t": 1, "u": 2}, settings=SMALL)


def write(kafka, value, topic="t"):
    """Produce one record, and return the name of the error code."""
    (answered,) = ask(kafka, request_for.produce(topic, batch(value)), 9).responses
    return ErrorCode(answered.partition_responses[0].error_code).name


def offsets(kafka, topic, **options):
    return [(each.offset, each.value) for each in kafka.records(topic, **options)]


def test_a_rule_with_skip_and_after_stores_the_record_and_returns_the_error(kafka):
    kafka.faults.add(api="Produce", error="REQUEST_TIMED_OUT", after=True, skip=2, count=1)
    codes = [write(kafka, value) for value in (b"0", b"1", b"2", b"3")]
    assert codes == ["NONE", "NONE", "REQUEST_TIMED_OUT", "NONE"]
    assert values(kafka, "t") == [b"0", b"1", b"2", b"3"]


def test_an_error_after_the_work_for_one_partition_stores_each_partition_once(kafka):
    kafka.faults.add(api="Produce", partition=1, error="REQUEST_TIMED_OUT", after=True)
    request = request_for.produce("u", batch(b"0"))
    other = request_for.produce("u", batch(b"1"), partition=1)
    request.topic_data[0].partition_data += other.topic_data[0].partition_data
    (answered,) = ask(kafka, request, 9).responses
    codes = {each.index: each.error_code for each in answered.partition_responses}
    assert codes == {0: ErrorCode.NONE, 1: ErrorCode.REQUEST_TIMED_OUT}
    assert values(kafka, "u") == [b"0", b"1"]


def test_a_held_request_is_carried_out_after_its_release_and_later_ones_are_held_again(kafka):
    rule = kafka.faults.add(api="Produce", topic="t", hold=True)
    with ThreadPoolExecutor() as threads, rule:
        first = threads.submit(write, kafka, b"first")
        kafka.wait.hits(rule)
        assert write(kafka, b"other", "u") == "NONE"
        assert values(kafka, "t") == []
        rule.release()
        assert first.result() == "NONE"
        second = threads.submit(write, kafka, b"second")
        kafka.wait.hits(rule, 2)
        assert values(kafka, "t") == [b"first"]
    assert second.result() == "NONE"


def test_a_used_up_rule_keeps_its_request_until_the_rules_are_cleared(kafka):
    rule = kafka.faults.add(api="Produce", hold=True, count=1)
    with ThreadPoolExecutor() as threads:
        held = threads.submit(write, kafka, b"held")
        kafka.wait.hits(rule)
        assert write(kafka, b"overtakes") == "NONE"
        kafka.faults.clear()
        assert held.result() == "NONE"
    assert values(kafka, "t") == [b"overtakes", b"held"]


def test_a_stop_drops_a_held_request(kafka):
    rule = kafka.faults.add(api="Produce", hold=True)
    with ThreadPoolExecutor() as threads:
        held = threads.submit(write, kafka, b"held")
        kafka.wait.hits(rule)
        kafka.stop()
        assert isinstance(held.exception(), Disconnected)
    kafka.start()
    rule.remove()
    assert values(kafka, "t") == []


def test_a_rule_that_holds_a_request_is_not_replaced_by_new_rules():
    rules, any_rule = Rules(), FaultRule(REQUEST, Filter(), Effect(delay=1))
    holding = rules.add(FaultRule(REQUEST, Filter(), Effect(hold=True)), count=1)
    holding.take()
    for _ in range(RULES_MAX):
        rules.add(any_rule).remove()
    assert rules.get(holding.id).held == 1


def test_a_short_fetch_returns_one_batch(kafka):
    for value in (b"0", b"1", b"2"):
        write(kafka, value)
    kafka.faults.add(api="Fetch", max_bytes=1, count=1)
    counts = []
    for _ in range(2):
        (answered,) = ask(kafka, request_for.fetch("t", 0, max_bytes=1 << 20), 12).responses
        counts.append(len(list(batches(memoryview(answered.partitions[0].records)))))
    assert counts == [1, 3]


@pytest.mark.parametrize(
    ("effect", "complaint"),
    [
        ({"api": "Produce", "after": True}, "after needs an error"),
        ({"after": True, "error": "NOT_COORDINATOR"}, "after needs an api"),
        ({"api": "Fetch", "after": True, "error": "NOT_COORDINATOR"}, "after needs an api"),
        ({"api": "Produce", "max_bytes": 1}, "max_bytes needs the api Fetch"),
        ({"api": "Produce", "evict": True}, "evict needs one of these"),
        ({"api": "Metadata", "move": True}, "move needs one of these"),
        ({"api": "Produce", "move": True}, "no other node"),
        ({"api": "Produce", "skip": 1}, "needs an effect"),
    ],
)
def test_an_effect_that_cannot_apply_is_refused(shared, effect, complaint):
    with pytest.raises(InvalidArgument, match=complaint):
        shared.faults.add(**effect)
    assert shared.faults.list() == []


def test_only_a_rule_with_hold_can_be_released(shared):
    with shared.faults.add(delay=0) as rule, pytest.raises(InvalidArgument, match="without hold"):
        rule.release()


@pytest.fixture(scope="module")
def shared():
    with broker(topics=["t"]) as kafka:
        yield kafka


@pytest.mark.parametrize(
    ("rule", "limits", "operation", "fields"),
    [
        (
            FaultRule(
                REQUEST, Filter("Produce", topic="-a b", partition=0), Effect("X", after=True)
            ),
            {"count": 1, "skip": 2},
            "faults.add",
            {"api": "Produce", "topic": "-a b", "partition": 0, "error": "X", "after": True},
        ),
        (
            FaultRule(REQUEST, Filter(client_id="c"), Effect(delay=0.5), internal=True),
            {"probability": 0.5, "seed": 3},
            "faults.add",
            {"client_id": "c", "delay": 0.5, "internal": True},
        ),
        (FaultRule(FILL_DISK, Filter(node=2)), {}, "faults.fill_disk", {"node": 2}),
        (FaultRule(ISOLATE, Filter(node=2)), {}, "faults.isolate", {"node": 2}),
    ],
)
def test_the_command_of_a_rule_has_its_arguments(rule, limits, operation, fields):
    parser = argparse.ArgumentParser()
    control.add_arguments(parser)
    parsed = parser.parse_args(shlex.split(Rules().add(rule, **limits).command()))
    given = {name: value for name, value in fields_of(parsed).items() if value is not False}
    assert (parsed.operation, given) == (operation, fields | limits)


PROTOCOLS = pytest.mark.parametrize("protocol", ["classic", "consumer"])


@PROTOCOLS
def test_a_member_that_is_evicted_at_its_commit_gets_the_records_again(kafka, clients, protocol):
    kafka.produce("t", [b"a", b"b"])
    kafka.faults.add(api="OffsetCommit", group="g", evict=True, count=1)
    seen = clients.consume("g", "t", group_protocol=protocol)
    kafka.wait.group("g", lag=0)
    assert seen == [b"a", b"b", b"a", b"b"]


@PROTOCOLS
def test_redeliver_gives_live_members_their_last_records_again(kafka, clients, protocol):
    kafka.produce("t", [b"a", b"b", {"gap": 9}, b"c", {"transaction": "abort", "records": [b"x"]}])
    kafka.produce("t", [b"d"])
    seen = clients.consume("g", "t", group_protocol=protocol)
    kafka.wait.group("g", lag=0)
    kafka.redeliver("g", records=3)
    kafka.wait.group("g", lag=0)
    assert b"".join(seen) == b"abcd" + b"bcd"
    assert kafka.faults.list() == []


def test_redeliver_moves_back_only_the_chosen_partitions_of_an_empty_group(kafka):
    kafka.produce("t", [b"a", b"b"])
    for partition in (0, 1):
        kafka.produce("u", [b"a", b"b"], partition=partition)
    ask(kafka, FindCoordinatorRequest(key="g"), 3)
    ask(kafka, request_for.commit("g", "t", {0: 2}), 8)
    ask(kafka, request_for.commit("g", "u", {0: 2, 1: 2}), 8)
    kafka.redeliver("g", topic="u", partition=1)
    assert kafka.groups()["g"].offsets == {("t", 0): 2, ("u", 0): 2, ("u", 1): 0}
    kafka.redeliver("g", records=1)
    assert kafka.groups()["g"].offsets == {("t", 0): 1, ("u", 0): 1, ("u", 1): 0}
    with pytest.raises(ControlError, match="has committed nothing"):
        kafka.redeliver("g", topic="other")
    with pytest.raises(ControlError, match="There is no group"):
        kafka.redeliver("other")


ODD_LOG = [
    {"value": "a"},
    {"gap": 3},
    {"transaction": "abort", "records": ["x", {"value": "y"}]},
    {"transaction": "abort"},
    {"transaction": "commit", "records": ["b"]},
    {"value": "c"},
    {"gap": 2},
]


def test_a_seed_has_its_gaps_and_transactions_at_exact_offsets_also_after_a_crash(tmp_path):
    seed = tmp_path / "seed.jsonl"
    seed.write_text("".join(json.dumps({"topic": "t"} | each) + "\n" for each in ODD_LOG), "utf-8")
    with broker(seed=seed, settings=SMALL) as kafka:
        kafka.kill()
        kafka.start()
        kafka.produce("t", [b"d"])
        assert offsets(kafka, "t") == [(0, b"a"), (8, b"b"), (10, b"c"), (13, b"d")]
        assert offsets(kafka, "t", uncommitted=True)[1:3] == [(4, b"x"), (5, b"y")]


def test_a_gap_does_not_hide_the_record_with_the_highest_timestamp(kafka):
    kafka.produce("t", [{"value": "a", "timestamp": 1000}, {"gap": 3}])
    (answered,) = ask(kafka, request_for.list_offset("t", MAX_TIMESTAMP), 7).topics
    assert (answered.partitions[0].offset, answered.partitions[0].timestamp) == (0, 1000)


def test_a_log_with_gaps_keeps_its_offsets_when_it_is_compacted(kafka):
    kafka.create_topics(["c:1:cleanup.policy=compact"])
    old, new = ({"key": "k", "value": each} for each in ("old", "new"))
    kafka.produce("c", [{"gap": 1}, old, {"gap": 3}, new, {"gap": 2}])
    kafka.compact("c")
    kafka.produce("c", [{"key": "next", "value": "v"}])
    assert offsets(kafka, "c") == [(5, b"new"), (8, b"v")]


def test_gaps_and_transactions_go_to_the_partition_that_they_or_the_call_name(kafka):
    own = [{"gap": 5, "partition": 0}, {"transaction": "commit", "records": [b"a"], "partition": 0}]
    kafka.produce("u", [*own, {"gap": 2}, {"transaction": "abort"}, b"b"], partition=1)
    found = [(each.partition, each.offset) for each in kafka.records("u")]
    assert found == [(0, 5), (1, 3)]


@pytest.mark.parametrize(
    ("entry", "complaint"),
    [
        ({"gap": 0}, "gap must be a whole number from 1"),
        ({"gap": 2**31}, "gap must be a whole number from 1"),
        ({"gap": 1, "value": "v"}, "Unknown field 'value'"),
        ({"gap": 1, "partition": -1}, "partition must be a whole number"),
        ({"gap": 1, "partition": 1}, "has no partition 1"),
        ({"transaction": "open"}, 'must be "commit" or "abort"'),
        ({"transaction": "abort", "records": "v"}, "records must be a list"),
        ({"transaction": "abort", "records": [{"gap": 1}]}, "record 1: Unknown field 'gap'"),
        ({"transaction": "abort", "records": [{"value": "v", "partition": 1}]}, "no partition 1"),
    ],
)
def test_a_wrong_gap_or_transaction_is_refused_before_anything_is_written(shared, entry, complaint):
    with pytest.raises(InvalidArgument, match=complaint):
        shared.produce("t", [b"first", entry])
    assert shared.records("t") == []


def test_a_cluster_replicates_gaps_and_moves_what_a_rule_hits(kafka_cluster):
    kafka = kafka_cluster
    kafka.produce("t", ODD_LOG)
    leader = kafka.wait.leader("t", 0)
    kafka.faults.add(api="Produce", topic="t", move=True, count=1)
    with Clients(kafka) as clients:
        assert send(clients.producer(), "t", b"d") is None
        assert kafka.requests(api="Produce")[0].errors == ["NOT_LEADER_OR_FOLLOWER"]
        assert kafka.wait.leader("t", 0) != leader
        assert offsets(kafka, "t") == [(0, b"a"), (8, b"b"), (10, b"c"), (13, b"d")]
        kafka.faults.add(api="OffsetCommit", group="g", move=True, count=1)
        seen = clients.consume("g", "t")
        kafka.wait.group("g", lag=0)
    assert seen == [b"a", b"b", b"c", b"d"]
    first, *_, last = kafka.requests(api="OffsetCommit")
    assert (first.errors, last.errors) == (["NOT_COORDINATOR"], [])
    assert kafka.groups()["g"].coordinator == last.node != first.node


def test_a_redirected_consumer_reads_all_records_from_a_follower(kafka_cluster):
    kafka = kafka_cluster
    kafka.produce("t", [b"a", b"b"], partition=0)
    kafka.wait.isr()
    leader = kafka.wait.leader("t", 0)
    kafka.faults.add(api="Fetch", topic="t", node=leader, redirect=True)
    with Clients(kafka) as clients:
        seen = clients.consume("g", "t")
        kafka.wait.group("g", lag=0)
    assert seen == [b"a", b"b"]
    assert {each.node for each in kafka.requests(api="Fetch", topic="t")} > {leader}
