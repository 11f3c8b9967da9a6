"""Drills of a service in a share group, from single requests up to whole drills."""

import sys
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import pytest
import trio

from kbroker.compat.behaviour.share_groups import ACCEPT, REJECT, RELEASE, ShareMember
from kbroker.drills.events.log import EventLog
from kbroker.drills.events.reading import IDLE_POLLS, Reading
from kbroker.drills.events.readings import Readings
from kbroker.drills.faults.events import Settled
from kbroker.drills.faults.moments import Phase, Site, site_of
from kbroker.drills.judge.attribute.evidence import Evidence
from kbroker.drills.judge.compare.ledger import Ledger
from kbroker.drills.judge.explain.diagnosis.duplicates import why_duplicated
from kbroker.drills.judge.explain.diagnosis.losses import why_lost
from kbroker.drills.judge.explain.diagnosis.order import why_reordered
from kbroker.drills.judge.explain.story import story_of
from kbroker.drills.plan.planning import plan, why_impossible
from kbroker.drills.run.results.results_command import Lines
from kbroker.drills.run.results.topic_watch import Watch
from kbroker.drills.sandbox import open_sandbox
from kbroker.harness.control.operations import perform
from kbroker.local.environment import BOOTSTRAP_VARIABLE
from kbroker.testing import drill
from kbroker.wire.errors import ErrorCode
from tests.kbroker.drills.readers import FIRST, group
from tests.kbroker.drills.samples import (
    expected_results_of,
    observed,
    options,
    page_with,
    profile,
    records,
    scenario,
    verdict_on,
)
from tests.kbroker.drills.traces import trace
from tests.kit.unguarded import connect_unguarded

SHARED = profile(has_share_group=True)
SETTINGS = {
    "share.coordinator.state.topic.num.partitions": "1",
    "group.share.assignment.interval.ms": "0",
}
RESET = "share.auto.offset.reset"
in_thread = trio.to_thread.run_sync


class Followed:
    """A member of "g" that holds the records 1, 2 and 3, and all that a drill sees of it."""

    def __init__(self, sandbox):
        self.sandbox, self.log, self.reading = sandbox, EventLog(), Reading({"in": 1})
        ledger, self.faults = Ledger(None), ()
        self.watch = Watch(
            sandbox.hub, Readings({"": self.reading}), ledger, Lines(ledger, {}), ["in"]
        )
        self.page = ledger.open_page(page_with([]))
        sandbox.monitor.listen(self.log.feed)
        self.log.listeners.append(self.reading.feed)
        self.log.listeners.append(lambda each: self.watch.note_giving_up(each, self.faults))

    async def perform(self, operation, **arguments):
        return await perform(self.sandbox.hub, operation, arguments)

    async def committed(self):
        await self.watch.look_at_brokers()
        return self.reading.groups.committed["g", FIRST]

    async def findings(self, name="work.30+sigkill", results=None):
        """Judge the round as if it had these results, or else only that of the first record."""
        await self.watch.look_at_brokers()
        differences = expected_results_of(records(1, 2, 3)).differences_in(
            self.page, (results or records(1)) + self.page.outputs
        )
        found = verdict_on(options(), observed(name), differences, SHARED).findings
        return [(each.rule, each.level, each.message.partition(":")[0]) for each in found]


@asynccontextmanager
async def followed(configs=None):
    async with open_sandbox(options(settings=SETTINGS)) as sandbox:
        seen = Followed(sandbox)
        await seen.perform("create_topics", topics=["in"])
        await seen.perform("configs.set", group="g", configs=configs or {})
        async with sandbox.hub.client() as cluster:
            topic_id = (await cluster.topic("in")).topic_id
            await cluster.coordinator("g")
        host, _, port = sandbox.environment[BOOTSTRAP_VARIABLE].rpartition(":")
        with connect_unguarded(host, int(port)) as raw:
            seen.member = member = ShareMember(raw, "g", ["in"], topic_id)
            await in_thread(member.join)
            while not seen.reading.is_reading:
                await in_thread(partial(member.fetch, wait_ms=10))
                await seen.watch.look_at_brokers()
            await seen.perform("produce", topic="in", records=[{"value": e} for e in "123"])
            await in_thread(member.take, 3)
            yield seen


async def test_the_first_unfinished_record_stands_for_the_committed_offset():
    async with followed() as seen:
        assert (await seen.committed(), seen.reading.has_share_group) == (0, True)
        assert seen.reading.is_fetched
        await in_thread(seen.member.acknowledge, {0: ACCEPT, 1: RELEASE, 2: REJECT})
        assert await seen.committed() == 1
        await in_thread(seen.member.take, 1)
        await in_thread(partial(seen.member.fetch, {1: ACCEPT}, wait_ms=0))
        assert await seen.committed() == 3
        settled = [(*e.offsets, e.verb) for e in seen.log.steps() if isinstance(e, Settled)]
        assert settled == [(0, "accepted"), (1, "released"), (2, "rejected"), (1, "accepted")]


@pytest.mark.parametrize("chosen", [{}, {RESET: "latest"}])
async def test_a_group_starts_at_the_earliest_offset_unless_it_has_its_own_setting(chosen):
    async with followed(chosen) as seen:
        found = (await seen.perform("configs.get", group="g"))["configs"]
        assert found[RESET] == chosen.get(RESET, "earliest")


async def test_records_that_reach_the_delivery_limit_without_a_result_are_lost():
    async with followed({"share.delivery.count.limit": "2"}) as seen:
        assert await seen.perform("expire.locks", group="g") == {"count": 3}
        late = await in_thread(seen.member.acknowledge, {0: ACCEPT})
        assert late == ErrorCode.INVALID_RECORD_STATE
        assert {each.count for each in await in_thread(seen.member.take, 3)} == {2}
        await in_thread(seen.member.acknowledge, {0: ACCEPT, 1: RELEASE, 2: RELEASE})
        message = "2 records reached the delivery limit of the share group"
        assert await seen.findings() == [("lost", "error", message)]
        assert await seen.findings("db+poison-record") == [("lost", "warning", message)]
        assert await seen.findings(results=records(1, 2, 3)) == [("lost", "warning", message)]


@pytest.mark.parametrize(("name", "level"), [("db+down", "error"), ("db+poison-record", "warning")])
async def test_a_rejected_record_is_lost_unless_the_fault_is_its_own(name, level):
    async with followed() as seen:
        seen.faults = scenario(name).faults
        await in_thread(seen.member.acknowledge, {0: ACCEPT, 1: REJECT, 2: REJECT})
        assert [each[:2] for each in await seen.findings(name)] == [("lost", level)]


async def test_a_rejected_record_that_the_broker_copies_to_a_queue_is_set_aside():
    queue = {"topic.name": "dlq.in", "copy.record.enable": "true"}
    async with followed({f"errors.deadletterqueue.{k}": v for k, v in queue.items()}) as seen:
        topic = "dlq.in:1:errors.deadletterqueue.group.enable=true"
        await seen.perform("create_topics", topics=[topic])
        await in_thread(seen.member.acknowledge, {0: ACCEPT, 1: REJECT, 2: REJECT})
        await seen.perform("wait.offset", topic="dlq.in", offset=2)
        assert await seen.findings() == [("set-aside", "note", "2 records went to another topic")]


async def test_a_held_acknowledgement_is_a_commit_and_is_stored_although_its_sender_is_gone():
    async def hold(request):
        if site_of(request) is Site.COMMIT:
            assert request.offered == {FIRST: 2}
            seen.member.raw.close()
            await trio.sleep(0.05)  # for the broker to notice

    async with followed() as seen:
        seen.sandbox.monitor.intercept(hold)
        seen.member.raw.ask = lambda request, version, _: seen.member.raw.send(request, version)
        seen.member.fetch_response(seen.member.session_epoch, {0: ACCEPT, 1: ACCEPT}, wait_ms=0)
        with trio.fail_after(30):
            while not (settled := [e for e in seen.log.steps() if isinstance(e, Settled)]):
                await seen.sandbox.catch_up()
                await trio.sleep(0.01)
        assert ({each.failure for each in settled}, await seen.committed()) == ({None}, 2)


async def test_a_session_that_is_said_to_be_unknown_has_released_its_records():
    async with followed() as seen:
        await seen.perform("faults.add", api="ShareFetch", error="SHARE_SESSION_NOT_FOUND", count=1)
        await in_thread(seen.member.fetch_response, seen.member.session_epoch, {0: ACCEPT})
        seen.member.session_epoch = 0
        assert [each.count for each in await in_thread(seen.member.take, 3)] == [2, 2, 2]
        (refused,) = (each for each in seen.log.steps() if isinstance(each, Settled))
        assert refused.failure == "SHARE_SESSION_NOT_FOUND"


async def test_redeliver_sets_a_share_group_back():
    async with followed() as seen:
        await in_thread(seen.member.acknowledge, dict.fromkeys(range(3), ACCEPT))
        await seen.perform("redeliver", group="g", records=2)
        (found,) = (await seen.perform("groups"))["groups"]
        assert (found["members"], found["partitions"][0]["committed"]) == ([], 1)


@pytest.mark.parametrize(
    ("committed", "polls", "is_idle"),
    [(1, IDLE_POLLS, True), (1, IDLE_POLLS - 1, False), (2, IDLE_POLLS, False)],
)
def test_locks_count_as_abandoned_only_while_each_member_keeps_fetching(committed, polls, is_idle):
    reading = Reading({"in": 1})
    reading.offsets.ends[FIRST] = 2
    reading.set_groups([group({FIRST: committed}, [FIRST], kind="share")])
    assert reading.idle_share_groups({"m": polls, "another": 100}) == ["g"] * is_idle


@pytest.mark.parametrize(
    ("name", "of_shares", "of_others"),
    [
        ("commit+refused", True, True),
        ("fetch+old-leader", True, True),
        ("commit+expired-locks", True, False),
        ("commit+old-coordinator", False, True),
        ("commit+timed-out", False, True),
        ("idle+expired-offsets", False, True),
        ("idle+mid-batch", False, True),
        ("idle+rebalance-timeout", False, True),
    ],
)
def test_a_scenario_is_planned_only_for_the_groups_to_which_it_can_happen(
    name, of_shares, of_others
):
    found = [why_impossible(scenario(name), each, False) is None for each in (SHARED, profile())]
    assert found == [of_shares, of_others]


def test_the_heartbeat_with_which_a_member_joins_is_a_moment():
    seen = profile(has_share_group=True, calls={(Phase.START, Site.HEARTBEAT): 2})
    planned = [each.drill.name for each in plan(seen, [], [], has_cluster=False)]
    assert "start.heartbeat+loading-coordinator" in planned


@pytest.mark.parametrize(
    ("why", "words", "cause"),
    [
        (why_lost, "acquire accept kill", "accepts a record before its result is stored"),
        (why_lost, "acquire accept reset", "accepts a record before its result is stored"),
        (why_lost, "acquire reset accept", "although its work has failed"),
        (why_lost, "acquire reset reject", "rejects a record, so Kafka never"),
        (why_lost, "acquire accept", ""),
        (why_lost, "acquire call accept kill", ""),
        (why_lost, "acquire release kill", ""),
        (why_lost, "acquire accept-next kill", ""),
        (why_lost, "acquire failed-accept kill", ""),
        (why_duplicated, "acquire call kill acquire call accept", "again until it is accepted"),
        (why_reordered, "acquire call accept", "in no order"),
    ],
)
def test_a_mistake_is_named_only_if_the_acknowledgements_show_it(why, words, cause):
    round_ = observed()
    found = why(Evidence(observed=round_, service=round_.hit, profile=SHARED, trace=trace(words)))
    assert (cause in found.cause, bool(found.cause)) == (True, bool(cause))
    assert "offset" not in found.fix


def test_a_story_tells_only_the_acknowledgements_of_its_record():
    story = story_of(trace("acquire accept-next failed-accept acquire release"), 0)
    assert [each.text for each in story] == [
        "fetched from in-2, offset 17",
        "its acknowledgement got INVALID_RECORD_STATE",
        "fetched again",
        "it was released",
    ]


def drilled(flags, **chosen):
    pytest.importorskip("confluent_kafka")
    command = [sys.executable, str(Path(__file__).with_name("share_billing.py")), *flags.split()]
    report = drill(command, service=True, seed="seed.jsonl", **chosen)
    return report, {each.name: each for each in report.drills}


@pytest.mark.slow
def test_a_service_that_accepts_after_its_work_survives_a_crash(folder):
    _, results = drilled("", only=["commit+sigkill"])
    assert [(each.result, each.findings) for each in results.values()] == [("ok", [])] * 2


@pytest.mark.full
@pytest.mark.parametrize("flags", ["", "implicit"])
def test_a_correct_service_passes_the_essential_faults(folder, flags):
    report, results = drilled(flags, budget=0)
    assert (report.has_failed, report.missing_essentials) == (False, [])
    assert [name for name, each in results.items() if each.has_warning] == []


@pytest.mark.full
def test_a_correct_service_passes_the_faults_of_share_groups(folder):
    names = ["write+expired-locks", "commit+lost-share-session", "start.fetch+full-share-sessions"]
    _, results = drilled("implicit", only=[*names, "commit+refused", "write+freeze"])
    assert {(each.result, each.has_warning) for each in results.values()} == {("ok", False)}


@pytest.mark.full
def test_a_service_that_rejects_a_record_after_a_failed_write_fails(folder):
    _, results = drilled("reject", only=["write+rejection"], patience=4)
    lost = results["write+rejection"].findings[0]
    assert (lost.rule, lost.level) == ("lost", "error")
    assert "rejects a record, so Kafka never" in lost.cause


@pytest.mark.full
def test_a_service_that_uses_up_its_deliveries_in_an_outage_fails(folder):
    report, _ = drilled("release", only=["write+rejection"], patience=4)
    assert [each.example.findings[0].id for each in report.bugs] == ["deliveries-used-up"]
    assert report.promises[0].broken >= report.bugs[0].example.findings[0].count


@pytest.mark.full
def test_a_dead_letter_queue_keeps_the_records_whose_deliveries_are_used_up(folder):
    kbroker, queue = f"{sys.executable} -m kbroker", "errors.deadletterqueue"
    setup = f"{kbroker} configs set --group billing {queue}.topic.name=dlq.orders"
    report, results = drilled(
        "release",
        only=["write+rejection"],
        topics=[f"dlq.orders:1:{queue}.group.enable=true"],
        setup=f"{setup} {queue}.copy.record.enable=true",
    )
    assert not report.has_failed, str(report)
    assert "set-aside" in [each.rule for each in results["write+rejection"].findings]
