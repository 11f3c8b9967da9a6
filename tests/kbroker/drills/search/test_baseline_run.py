"""The decisions of the baseline run, with scripted rounds."""

from contextlib import asynccontextmanager, nullcontext
from dataclasses import replace

import pytest
import trio

from kbroker.drills.events.observations import Observations
from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.faults.moments import Site
from kbroker.drills.faults.profile import TIMER_S
from kbroker.drills.judge.compare.ledger import Ledger, Page
from kbroker.drills.judge.inputs import BaselineRound
from kbroker.drills.plan.fixed import fixed_part
from kbroker.drills.plan.waiting import limits_of
from kbroker.drills.search import baseline_run
from kbroker.drills.search.baseline_run import BaselineRunner
from kbroker.drills.seed.inputs import Template
from kbroker.drills.seen_harm import Doubt
from kbroker.harness.control.seed import Seed
from tests.kbroker.drills.readers import OTHER, group
from tests.kbroker.drills.run.scripted import ORDERS, Scripted
from tests.kbroker.drills.samples import (
    NEVER,
    checked,
    given,
    lines,
    options,
    profile,
    record,
    round_with,
)

WITH_IDS, WITHOUT_IDS = b"999271828", b"v"


class Rounds(BaselineRunner):
    """Stands in for the live services. The service copies each of three orders."""

    def __init__(self):
        self.findings = {}  # by the kind of round
        self.has_state = self.shows_results_late = False
        self.commits, self.kinds = True, []
        self.results_of = lambda kind, values: map(record, values)
        self._held = []
        self.are_late = False

    async def are_results_late(self, system, failed):
        return self.are_late

    async def has_more_results(self, live):
        return self.are_late

    @asynccontextmanager
    async def start(self, system, usage=None):
        self.system = replace(system, profile=replace(system.profile, has_state=self.has_state))
        self.ledger = Ledger(system.template.ids if system.can_share_start else None)
        yield self

    async def at_once(self, live):
        return self._run_round("at once")

    async def in_portions(self, live, first):
        return self._run_round("in portions")

    async def stop(self, live, rounds):
        self._show()
        return rounds

    def _run_round(self, kind):
        self.kinds.append(kind)
        page = self.ledger.open_page(Page(self.system.template.copy({"in": 1})))
        self._held += self.results_of(kind, [each.value.decode() for each in page.copy.records])
        if not self.shows_results_late:
            self._show()
        observed = round_with(findings=self.findings.get(kind, ()))
        return BaselineRound(observed=observed, page=page, is_committed=self.commits)

    def _show(self):
        while self._held:
            self.ledger.add(self._held.pop(0))


@pytest.fixture
def rounds():
    return Rounds()


async def run(rounds, value, **asked):
    template = Template(Seed([], {"in": [given(value=value)] * 3}), None)
    return await baseline_run.baseline_run(replace(options(), **asked), template, rounds)


@pytest.mark.parametrize(("invariant", "count"), [(None, 0), ("true", 1)])
async def test_harm_that_the_drills_would_not_notice_is_told_before_the_baseline_run_returns(
    rounds, invariant, count
):
    told = []
    await run(rounds, WITH_IDS, invariant=invariant, on_long_work=told.append)
    assert sum(each.startswith("Not checked: A changed value in out.") for each in told) == count


def spread(key_of, partitions):
    def results_of(_, values):
        return [record(e, key_of(e), partition=n % partitions) for n, e in enumerate(values)]

    return results_of


@pytest.mark.parametrize("key_of", [lambda order: order, lambda _: None, lambda _: "k"])
@pytest.mark.parametrize(("partitions", "rules"), [(1, []), (2, ["reordered"])])
async def test_results_of_one_input_key_keep_their_order_only_in_one_partition(
    rounds, key_of, partitions, rules
):
    rounds.results_of = spread(key_of, partitions)
    verdict, _ = await run(rounds, WITH_IDS, is_ordered=True)
    assert [each.rule for each in verdict.errors] == rules
    assert all(("without a key" in e.cause) == (key_of("1") is None) for e in verdict.errors)
    assert (await run(rounds, WITH_IDS))[0].findings == []


async def test_an_order_that_cannot_be_checked_is_an_error(rounds):
    rounds.results_of = lambda _, values: lines(*values)
    (error,) = (await run(rounds, WITH_IDS, is_ordered=True))[0].errors
    assert error.message.startswith("--ordered cannot be checked")


@pytest.mark.parametrize(
    ("asked", "named"),
    [
        ({"command": ["app", "-b={bootstrap}"]}, "{bootstrap} in the command"),
        ({"command": ["app", "{bootstrap.host}"]}, "{bootstrap.host} in the command"),
        ({"setup": "rm {job}.db"}, "{job} in --setup"),
        ({"command": ["app", "{bootstrap}"], "env": {"A": "1"}}, None),
        ({"command": ["app", "${port}", "{print}"]}, None),
    ],
)
async def test_a_baseline_run_that_fails_names_a_placeholder_that_was_left_as_text(
    rounds, asked, named
):
    assert (await run(rounds, WITH_IDS, **asked))[0].findings == []
    rounds.results_of = lambda *_: []
    (error,) = (await run(rounds, WITH_IDS, **asked))[0].errors
    assert f"{named} was left as text" in error.message if named else "{" not in error.message


@pytest.mark.parametrize("value", [WITH_IDS, WITHOUT_IDS])
async def test_rounds_share_a_start_only_if_the_seed_has_ids(rounds, value):
    verdict, system = await run(rounds, value)
    assert (verdict.findings, system.can_share_start) == ([], value == WITH_IDS)


@pytest.mark.parametrize("value", [WITH_IDS, WITHOUT_IDS])
@pytest.mark.parametrize("kind", ["at once", "in portions"])
async def test_a_failure_in_either_baseline_round_fails_the_run(rounds, value, kind):
    rounds.findings[kind] = [checked("commit-past-end")]
    verdict, system = await run(rounds, value)
    assert ([each.rule for each in verdict.errors], system.expected_results) == (
        ["commit-past-end"],
        None,
    )


async def test_results_that_appear_only_at_the_stop_need_a_new_start_for_each_round(rounds):
    rounds.shows_results_late = True
    verdict, system = await run(rounds, WITH_IDS)
    assert (verdict.findings, system.can_share_start) == ([], False)
    assert "only when the service had stopped" in verdict.observed.transcript.unchecked[-1]


@pytest.mark.parametrize(
    ("declined", "is_failed"), [([0, 1, 2], True), ([0, 1, 0, 0], False), ([0, 1, 1, 1], False)]
)
async def test_outcomes_that_differ_in_three_rounds_fail_without_a_third_start(
    rounds, declined, is_failed
):
    def results_of(_, values):
        at = declined[len(rounds.kinds) - 1]
        return [record(e, topic="declined" if n == at else "out") for n, e in enumerate(values)]

    rounds.results_of = results_of
    verdict, _ = await run(rounds, WITH_IDS)
    assert ["--invariant" in each.fix for each in verdict.errors] == [True] * is_failed
    assert len(rounds.kinds) == len(declined)


@pytest.mark.parametrize(
    ("counts", "are_late", "rules"),
    [
        pytest.param([3, 2, 3, 3], False, ["lost"], id="once"),
        pytest.param([3, 2, 3, 3], True, [], id="late"),
        pytest.param([3, 2, 3, 2, 3, 3], False, [], id="state in memory"),
        pytest.param([3, 2, 2, 2], False, [], id="state in a database"),
    ],
)
async def test_a_loss_in_the_second_round_fails_unless_state_or_a_delay_explains_it(
    rounds, counts, are_late, rules
):
    rounds.results_of = lambda _, values: map(record, values[: counts[len(rounds.kinds) - 1]])
    rounds.are_late = are_late
    verdict, _ = await run(rounds, WITH_IDS)
    assert ([each.rule for each in verdict.errors], len(rounds.kinds)) == (rules, len(counts))


@pytest.mark.parametrize("setup", ["clear", None])
@pytest.mark.parametrize("has_totals", [False, True])
async def test_a_loss_in_only_the_first_start_is_inconclusive_since_state_may_explain_it(
    rounds, setup, has_totals
):
    def results_of(_, values):
        kept = values[len(rounds.kinds) == 1 :]
        return [record({"id": e, "total": at * has_totals}) for at, e in enumerate(kept)]

    rounds.results_of = results_of
    verdict, _ = await run(rounds, WITH_IDS, setup=setup)
    assert [(each.rule, each.doubt) for each in verdict.findings] == [("lost", Doubt.STATE)]
    assert verdict.is_inconclusive


async def test_records_that_only_the_first_round_has_merged_into_one_result_are_not_lost(rounds):
    def results_of(_, values):
        is_merged = len(rounds.kinds) == 1
        return map(record, [" ".join(values[:2]), values[2]] if is_merged else values)

    rounds.results_of = results_of
    verdict, _ = await run(rounds, WITH_IDS)
    assert (verdict.findings, len(rounds.kinds)) == ([], 4)


@pytest.mark.parametrize("number", [1, 2])
@pytest.mark.parametrize(
    ("expect", "rules"), [("at-least-once", []), ("exactly-once", ["duplicated"])]
)
async def test_a_single_duplicate_in_the_baseline_run_fails_if_it_breaks_a_promise(
    rounds, number, expect, rules
):
    def results_of(_, values):
        return map(record, values + values[: len(rounds.kinds) == number])

    rounds.results_of = results_of
    verdict, _ = await run(rounds, WITH_IDS, expect=expect)
    assert [each.rule for each in verdict.findings] == rules


async def test_a_service_that_has_results_only_for_later_input_has_lost_the_first(rounds):
    rounds.results_of = lambda kind, values: map(record, values if kind == "in portions" else [])
    verdict, system = await run(rounds, WITH_IDS)
    (lost,) = verdict.errors
    assert (lost.rule, lost.count, system.expected_results) == ("lost", 3, None)
    assert lost.message.startswith("The service committed its first 3 records without any result")


@pytest.mark.parametrize("value", [WITH_IDS, WITHOUT_IDS])
@pytest.mark.parametrize("early", [0, 1])
@pytest.mark.parametrize("are_late", [True, False])
async def test_missing_results_get_another_attempt_only_if_late_ones_were_seen(
    rounds, value, early, are_late
):
    def results_of(kind, values):
        is_whole = kind == "in portions" or rounds.system.has_late_results
        return map(record, values if is_whole else values[:early])

    rounds.results_of, rounds.are_late = results_of, are_late
    verdict, _ = await run(rounds, value)
    assert bool(verdict.errors) is not are_late


@pytest.mark.parametrize(
    ("value", "count", "is_told"),
    [(WITHOUT_IDS, 2, True), (WITHOUT_IDS, 3, False), (WITH_IDS, 2, False)],
)
async def test_a_pass_with_few_results_without_ids_says_that_late_ones_are_not_tested(
    rounds, value, count, is_told
):
    rounds.results_of = lambda _, values: map(record, values[:count])
    verdict, _ = await run(rounds, value)
    assert not verdict.errors
    assert (baseline_run.MAY_BE_PARTIAL in verdict.observed.transcript.unchecked[:1]) is is_told


@pytest.mark.parametrize(("commits", "count"), [(True, 2), (False, 1)])
async def test_a_service_without_results_gets_a_second_round_only_if_it_commits(
    rounds, commits, count
):
    rounds.results_of, rounds.commits = lambda *_: [], commits
    verdict, _ = await run(rounds, WITH_IDS)
    (failure,) = verdict.errors
    assert ("but had no result" in failure.message, len(rounds.kinds)) == (True, count)


@pytest.mark.parametrize("has_state", [True, False])
async def test_other_updates_of_a_key_are_allowed_only_to_a_service_with_state(rounds, has_state):
    updates = {"at once": ["1", "2", "9"], "in portions": ["1", "4", "5", "9"]}
    rounds.has_state, rounds.results_of = has_state, lambda kind, _: map(record, updates[kind])
    verdict, _ = await run(rounds, WITHOUT_IDS)
    assert bool(verdict.errors) is not has_state


@pytest.mark.parametrize("value", [WITH_IDS, WITHOUT_IDS])
@pytest.mark.parametrize("waiting_helps", [True, False])
async def test_a_consumer_that_joins_late_is_awaited_or_fails_the_run(rounds, value, waiting_helps):
    async def at_once(live):
        found = await Rounds.at_once(rounds, live)
        if live.system.profile.awaited and waiting_helps:
            return found
        live.system = replace(live.system, profile=profile(awaited={("orders", 0)}))
        return replace(found, skipped_topics=["orders"])

    rounds.at_once = at_once
    verdict, system = await run(rounds, value)
    assert system.profile.awaited == {("orders", 0)}
    messages = ["read orders at its end" in each.message for each in verdict.errors]
    assert messages == ([] if waiting_helps else [True])


async def test_after_a_round_without_results_the_next_one_waits_for_results_beyond_its_commit(
    autojump_clock, monkeypatch
):
    system = Scripted()
    live, late = system.live, []
    first = BaselineRound(observed=Observations(), page=Page(live.system.template.copy({"in": 1})))
    add = live.ledger.add
    monkeypatch.setattr(live.ledger, "add", late.append)

    def show_results_a_second_after_the_last_commit():
        if system.done == ORDERS:
            committed_s.append(trio.current_time())
            while late and committed_s[-1] >= committed_s[0] + 1:
                add(late.pop())

    committed_s, system.on_look = [], show_results_a_second_after_the_last_commit
    assert len((await BaselineRunner().in_portions(live, first)).outputs) == ORDERS


def with_outbox(period_s, **changes):
    """Return a live service that commits at once, and relays three results in each period."""
    system, rows, due_s = Scripted(), [], trio.current_time()
    live, add = system.live, system.live.ledger.add

    def relay():
        nonlocal due_s
        if rows and trio.current_time() >= due_s:
            due_s = trio.current_time() + period_s
            for _ in rows[:3]:
                add(rows.pop(0))

    live.ledger.add, system.on_look = rows.append, relay
    live.system = replace(live.system, **changes)
    live.limits = limits_of(live.pace, None, is_thorough=True)
    return live


async def first_round(live):
    page = baseline_run._begin(live, lambda: 0)
    await live.feed(page, page.copy.inputs)
    return await baseline_run._finish(live, page, 0.0, TIMER_S)


async def test_the_second_round_waits_for_as_many_results_as_the_first_has_by_then(autojump_clock):
    live = with_outbox(3)
    first = await first_round(live)
    assert len(first.outputs) == 3
    second = await BaselineRunner().in_portions(live, first)
    assert len(first.outputs) == len(second.outputs) == ORDERS


@pytest.mark.parametrize(("period_s", "are_late"), [(12, True), (100, False)])
async def test_results_count_as_late_only_if_one_comes_within_the_limit(
    autojump_clock, period_s, are_late
):
    async def stop(may_hurry):
        await trio.lowlevel.checkpoint()

    failed = [await first_round(with_outbox(period_s))]
    live = with_outbox(period_s)
    live.stop = stop
    runner = BaselineRunner()
    runner.start, runner.at_once = lambda _: nullcontext(live), first_round
    assert await runner.are_results_late(live.system, failed) is are_late


async def test_a_round_waits_longer_once_results_are_known_to_be_late(autojump_clock):
    assert len((await first_round(with_outbox(12, has_late_results=True))).outputs) == ORDERS


async def test_a_failure_of_the_results_command_at_the_stop_is_given_to_both_rounds():
    async def stop(may_hurry):
        live.lines.failures[""] = "exited with status 1"
        return set()

    live = Scripted().live
    live.stop = stop
    both = [BaselineRound(observed=Observations(), page=live.open_page()) for _ in range(2)]
    stopped = await BaselineRunner().stop(live, both)
    assert [each.observed.results_failures[""] for each in stopped] == ["exited with status 1"] * 2


@pytest.mark.parametrize(("first_commits", "is_planned"), [(0, False), (1, True)])
async def test_a_commit_that_only_the_second_round_has_met_is_no_moment_for_a_fault(
    autojump_clock, first_commits, is_planned
):
    system = Scripted(profile(pace=NEVER))
    live, summary = system.live, RoundSummary((), commits=first_commits)
    system.on_look = lambda: live.round.calls.update([Site.COMMIT])
    page = Page(live.system.template.copy({"in": 1}))
    await BaselineRunner().in_portions(
        live, BaselineRound(observed=round_with(summary=summary), page=page)
    )
    essential = [
        e for each in fixed_part(live.profile, [], [], has_cluster=True) for e in each.scenarios
    ]
    assert any(each.moment.callee is Site.COMMIT for each in essential) is is_planned
    assert not live.profile.never_commits


async def test_a_baseline_round_ends_beside_a_busy_group_that_never_commits(autojump_clock):
    system = Scripted()
    live, look = system.live, system.live.watch.look_at_brokers
    first = BaselineRound(observed=Observations(), page=Page(live.system.template.copy({"in": 1})))
    first.page.records += [record("a result")] * ORDERS

    async def look_beside_a_health_check():
        await look()
        live.reading.offsets.ends[OTHER] = live.reading.activity = int(trio.current_time() / 2) + 1
        live.reading.offsets.served[OTHER] = live.reading.offsets.positions[OTHER] = (
            live.reading.offsets.ends[OTHER]
        )
        live.reading.groups.all.append(group(owned=[OTHER], name="health"))

    live.watch.look_at_brokers = look_beside_a_health_check
    with trio.fail_after(200):
        assert (await BaselineRunner().in_portions(live, first)).observed.end == "finished"
