"""The faults of a group's members and settings, and those of admin requests."""

import sys
from pathlib import Path

import pytest

from kbroker.drills.faults.events import FaultInjected, Performed
from kbroker.drills.run.context import brokers
from kbroker.testing import drill
from tests.kbroker.drills.run.worlds import World, ended_with
from tests.kbroker.drills.samples import scenario

MEMBER = [sys.executable, str(Path(__file__).with_name("member.py"))]
OF_TOPICS = ("no-controller", "slow-controller", "created-meanwhile", "mutation-quota")
# With the level of the finding for a service that stays up and does nothing.
SCENARIOS = {
    "commit+fenced-instance": "error",
    "start.heartbeat+unreleased-instance": "error",
    "start.join+other-assignor": "warning",
    "idle+heartbeat-interval": "error",
    "idle+standby-tasks": "error",
    "start.describe-groups+loading-coordinator": "error",
    **{f"first.create-topics+{each}": "error" for each in OF_TOPICS},
}


def operations_with(monkeypatch):
    """Return the list that gets the names and arguments of the drill's operations."""
    found, real = [], brokers.perform

    async def perform(hub, name, arguments):
        found.append((name, arguments))
        return await real(hub, name, arguments)

    monkeypatch.setattr(brokers, "perform", perform)
    return found


@pytest.mark.parametrize("name", SCENARIOS)
async def test_a_service_that_does_nothing_after_the_fault_is_stuck(
    autojump_clock, monkeypatch, name
):
    world, met = World(monkeypatch), []
    world.live.log.listeners.append(
        lambda event: isinstance(event, FaultInjected | Performed) and met.append(event)
    )
    world.works = lambda: world.live.instances.running and not met
    verdict = await world.verdict_on(scenario(name))
    assert [(each.rule, each.level) for each in verdict.findings] == [("stuck", SCENARIOS[name])]


async def test_no_session_expires_while_there_is_no_coordinator(autojump_clock, monkeypatch):
    world = World(monkeypatch)
    performed = operations_with(monkeypatch)
    assert ended_with(await world.verdict_on(scenario("commit+no-coordinator:lasts=47s"))) == (
        None,
        [],
    )
    assert performed == [("extend_sessions", {"seconds": 47})]


def results_of(flags, *scenarios, **options):
    pytest.importorskip("confluent_kafka")
    command = [*MEMBER, *flags.split()]
    report = drill(command, service=True, seed="seed.jsonl", only=scenarios, **options)
    assert report.drills[0].result == "ok", str(report)
    return report.drills[1:]


@pytest.mark.full
@pytest.mark.parametrize(
    ("flags", "scenarios"),
    [
        ("", ["commit+fenced-instance", "heartbeat+fenced-instance", "start.join+other-assignor"]),
        ("consumer", ["commit+fenced-instance", "start.heartbeat+unreleased-instance"]),
        ("consumer", ["idle+heartbeat-interval", "start.describe-topics+unknown-topic"]),
        ("", [f"first.create-topics+{each}" for each in OF_TOPICS]),
    ],
)
def test_a_correct_service_meets_the_faults_on_real_brokers_and_passes(folder, flags, scenarios):
    found = {each.name: (each.result, each.has_warning) for each in results_of(flags, *scenarios)}
    assert found == dict.fromkeys(scenarios, ("ok", False))


@pytest.mark.full
@pytest.mark.parametrize(
    ("name", "rule"),
    [
        ("start.heartbeat+unreleased-instance", "stuck"),
        ("first.create-topics+slow-controller", "lost"),
    ],
)
def test_a_service_that_ignores_the_error_fails_on_real_brokers(folder, name, rule):
    # The patience also limits the service's first start, which is slow on a busy machine.
    (result,) = results_of("consumer careless", name, patience=10)
    assert [each.rule for each in result.findings if each.level == "error"] == [rule]
