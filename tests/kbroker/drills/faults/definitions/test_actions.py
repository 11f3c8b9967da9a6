"""The faults of processes and of the cluster, as a scripted service meets them."""

import pytest

from kbroker.drills.faults.definitions.changes import WAS_MET
from kbroker.drills.faults.fault import Does
from kbroker.drills.run.context import brokers
from kbroker.drills.seed.inputs import visible
from kbroker.harness.control.batches import encode
from tests.kbroker.drills.samples import scenario

from .scripts import Script
from .steps import STEPS

ACLS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
    "kbroker.authorizer.wait.for.acls": "false",
}
SETTINGS = {
    "cold": {"kbroker.strict": "true"},
    "no-sessions": {"max.incremental.fetch.session.cache.slots": "0"},
    "expired-login": {"connections.max.reauth.ms": "3000"},
    "expired-login:lasts=12s": {"connections.max.reauth.ms": "12000"},
    "refused-renewal:lasts=12s": {"connections.max.reauth.ms": "3000"},
    **{f"revoked-{each}": ACLS for each in ("read", "write", "group", "transactional-id")},
    **{each: {"kbroker.release": "3.9"} for each in ("upgrade", "rollback")},
    "minor-upgrade": {"kbroker.release": "4.3"},
}


@pytest.mark.parametrize("name", STEPS)
async def test_each_fault_performs_the_steps_that_are_listed_for_it(
    autojump_clock, monkeypatch, name
):
    found = await Script(monkeypatch).of(name)
    if "blackout" in name:  # its nodes start at once, in any order
        steps = found.split("; ")
        found = "; ".join([*steps[:-3], *sorted(steps[-3:])])
    assert found.split("; ") == STEPS[name].split("; ")


@pytest.mark.parametrize("name", STEPS)
def test_a_fault_declares_what_its_steps_do_to_the_instances(name):
    (fault,), steps = scenario(name).faults, STEPS[name].split("; ")
    assert (Does.START_SECOND in fault.does) == ("run 2" in steps)
    assert (Does.RESTART in fault.does) == ("run 1" in steps)
    may_stop = fault.name == "more-partitions"
    is_of_zombie = fault.name == "freeze"  # whose successor is stopped only after its work
    is_stopped = any("SIGTERM" in each for each in steps) and not is_of_zombie
    assert (Does.STOP_GRACEFULLY in fault.does) == (is_stopped or may_stop)


@pytest.mark.parametrize("name", SETTINGS)
def test_the_brokers_begin_with_the_settings_that_a_fault_needs(name):
    assert scenario(f"idle+{name}").broker_settings == SETTINGS[name]


@pytest.mark.parametrize(
    ("name", "seen", "step"),
    [
        ("heartbeat-interval", "has_share_group", "configs.set share.heartbeat.interval.ms=7000"),
        ("heartbeat-interval", "has_streams_group", "configs.set streams.heartbeat.interval.ms=7"),
        ("retention", "has_share_group", "faults.add api=ShareFetch hold=True"),
        ("retention", "has_share_group", "faults.remove rule=1; met$"),
        ("second-instance", "has_consumer_protocol", "run 2; reach"),
        ("blackout", "is_fed", "kill node=3; input; 16s"),
    ],
)
async def test_the_steps_of_a_fault_depend_on_how_the_service_uses_kafka(
    autojump_clock, monkeypatch, name, seen, step
):
    assert step in await Script(monkeypatch, **{seen: True}).of(f"idle+{name}") + "$"


@pytest.mark.parametrize(
    ("name", "configs", "steps"),
    [
        ("retention", {"retention.ms": "-1"}, "in has no retention by time"),
        ("retention-while-stopped", {"cleanup.policy": "compact"}, "in has no retention by time"),
        (
            "deleted-records",
            {"cleanup.policy": "compact"},
            "consumed; input; met Fetch Produce; no topic allows the deletion of records",
        ),
    ],
)
async def test_no_record_is_deleted_from_a_topic_that_would_keep_it(
    autojump_clock, monkeypatch, name, configs, steps
):
    script = Script(monkeypatch)
    script.configs |= configs
    assert await script.of(f"idle+{name}") == steps


@pytest.mark.parametrize(
    "name",
    [
        *("idle+idle-connections", "idle+expired-producer", "end+transaction-timeout"),
        *("idle+expired-transactional-id", "idle+expired-offsets", "idle+rebalance-timeout"),
        *("commit+expired-locks", "write+preferred-election", "idle+unclean-election"),
        *("idle+upgrade", "idle+rollback"),
    ],
)
async def test_an_operation_that_changes_nothing_is_not_reached(autojump_clock, monkeypatch, name):
    async def perform(*arguments):
        return await real(*arguments) | {"count": 0}

    script, real = Script(monkeypatch), brokers.perform
    monkeypatch.setattr(brokers, "perform", perform)
    await script.of(name)
    assert script.verdict.observed.unreached is not None


def test_a_change_that_a_request_should_meet_is_not_reached_without_one():
    rows = [(scenario(name).faults[0], steps) for name, steps in STEPS.items()]
    waiting = {each.name for each, steps in rows if "; met" in steps or "; hit" in steps}
    # A client that keeps to a swapped address has met that change, but never reaches the node.
    proving = {each.name for each, _ in rows if WAS_MET in each.evidence}
    assert proving == waiting - {"swapped-addresses"}


async def test_a_limited_fetch_has_one_whole_batch_and_a_part_of_the_next(
    autojump_clock, monkeypatch
):
    script = Script(monkeypatch)
    await script.of("idle+partial-batch")
    assert [len(encode(each, 0)) for _, each in script.writes] == [86] * len(script.writes)
    assert len(script.writes) > 2


@pytest.mark.parametrize(
    ("name", "removed"),
    [("mid-batch", (10, 0, 0)), ("restart-after-gaps:offsets=7", (0, 7, 0))],
)
async def test_a_restart_meets_one_batch_that_lacks_some_offsets(
    autojump_clock, monkeypatch, name, removed
):
    script = Script(monkeypatch)
    await script.of(f"idle+{name}")
    ((_, batch),) = script.writes
    assert (batch.removed_first, batch.removed_between, batch.removed_last) == removed


@pytest.mark.parametrize(
    ("name", "place"), [("more-partitions", ("in", 1)), ("matching-topic", ("in-drill", 0))]
)
async def test_a_new_partition_gets_records(autojump_clock, monkeypatch, name, place):
    script = Script(monkeypatch)
    await script.of(f"idle+{name}")
    assert {(topic, *(e.partition for e in visible([each]))) for topic, each in script.writes} == {
        place
    }


@pytest.mark.parametrize(
    ("patterns", "step"),
    [
        (["^i[a-z]$"], "create_topics topics=ix:1"),
        (["other.*", r"in(\..+)?"], "create_topics topics=in.drill:1"),
        (["in|out", "in-.+"], "no name like that of an input topic matches"),
    ],
)
async def test_a_new_topic_has_a_name_that_the_pattern_of_the_input_matches(
    autojump_clock, monkeypatch, patterns, step
):
    assert step in await Script(monkeypatch, patterns=patterns).of("idle+matching-topic")
