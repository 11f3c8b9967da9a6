"""The end of a start: what the last round's fault does to later input counts against it."""

import pytest
import trio

from kbroker.drills.judge.compare.ledger import Ledger
from kbroker.drills.plan.waiting import Limits, limits_of
from kbroker.drills.run.rounds import invariant, round_runner
from kbroker.drills.run.services import leftovers
from tests.kbroker.drills.readers import FIRST
from tests.kbroker.drills.run.scripted import ORDERS, Scripted, judged
from tests.kbroker.drills.samples import scenario


@pytest.fixture(autouse=True)
def _without_brokers(monkeypatch):
    async def nothing(*_):
        return []

    for name in ("evict", "evict_once", "abort_all"):
        monkeypatch.setattr(leftovers, name, nothing)


async def last_verdict(live, observed):
    """Return why the round is not reached, and the rule and the count of each finding."""
    (observed,) = await round_runner.conclude(live, [observed])
    (observed,) = await round_runner.stop_services(live, [observed])
    verdict = judged(live, observed)
    return verdict.observed.unreached, [(each.rule, each.count) for each in verdict.findings]


async def test_a_correct_service_gets_one_more_copy_after_the_last_round(autojump_clock):
    system = Scripted()
    observed = await round_runner.run_round(system.live, scenario("idle+sigkill"))
    assert await last_verdict(system.live, observed) == (None, [])
    assert len(system.orders) == 2 * ORDERS


async def test_the_last_round_fails_if_the_service_drops_later_input(autojump_clock):
    live = Scripted().live
    observed = await round_runner.run_round(live, scenario("idle+sigkill"))
    live.ledger.add = lambda _: None
    assert await last_verdict(live, observed) == (None, [("lost", ORDERS)])


async def test_the_last_round_fails_if_the_service_takes_no_later_input(autojump_clock):
    system = Scripted()
    observed = await round_runner.run_round(system.live, scenario("idle+sigkill"))
    system.works = lambda: False
    _, findings = await last_verdict(system.live, observed)
    assert [rule for rule, _ in findings] == ["stuck"]


@pytest.mark.parametrize(("comes_late", "copies", "lost"), [(False, 1, 1), (True, 2, ORDERS)])
async def test_a_last_round_that_lacks_a_result_gets_another_copy_only_once_that_has_come(
    autojump_clock, comes_late, copies, lost
):
    def add_withheld():
        if comes_late and withheld and trio.current_time() > due_s:
            add(withheld.pop())

    system, withheld = Scripted(), []
    live, add = system.live, system.live.ledger.add
    live.ledger.add = lambda each: add(each) if withheld else withheld.append(each)
    observed = await round_runner.run_round(live, scenario("idle+sigkill"))
    due_s = trio.current_time() + 5
    live.ledger.add, system.on_look = lambda _: None, add_withheld
    assert await last_verdict(live, observed) == (None, [("lost", lost)])
    assert len(system.orders) == copies * ORDERS


@pytest.mark.parametrize(("patience_s", "found"), [(None, [("lost", 1)]), (120, [])])
async def test_a_result_that_comes_after_a_lease_is_awaited_only_with_a_given_patience(
    autojump_clock, patience_s, found
):
    def end_lease():
        if leased and trio.current_time() > 40:
            live.ledger.add = add
            add(leased.pop())

    system, leased = Scripted(), []
    live, add = system.live, system.live.ledger.add
    live.limits = limits_of(live.pace, patience_s, is_thorough=True)
    live.ledger.add = lambda each: add(each) if leased else leased.append(each)
    system.on_look = end_lease
    observed = await round_runner.run_round(live, scenario("idle+sigkill"))
    assert await last_verdict(live, observed) == (None, found)
    assert trio.current_time() < (45 if patience_s else 25)


@pytest.mark.parametrize(
    ("comes", "found"),
    [
        (lambda system: False, [("lost", 1)]),
        (lambda system: trio.current_time() > 55, []),
        (lambda system: len(system.orders) > ORDERS, []),  # with the next batch
        (lambda system: setattr(system, "works", bool), [("lost", 1)]),  # it stands still
    ],
)
async def test_a_missing_result_is_lost_unless_it_comes_within_the_patience(
    autojump_clock, comes, found
):
    def release():
        if held and comes(system):
            add(held.pop())

    def add_or_hold(output):
        live.ledger.add = add
        held.append(output)

    system, held = Scripted(), []
    live, add = system.live, system.live.ledger.add
    live.ledger.add = add_or_hold
    rounds = [await round_runner.run_round(live, scenario("idle+sigkill"))]
    rounds = await round_runner.conclude(live, rounds)
    assert len(system.orders) == ORDERS
    system.on_look = release
    rounds = await round_runner.wait_out(live, rounds, Limits(60, 60, 60))
    (observed,) = await round_runner.stop_services(live, rounds)
    assert [(each.rule, each.count) for each in judged(live, observed).findings] == found
    assert trio.current_time() >= 60 or not found


async def test_no_further_copy_comes_if_its_results_could_not_be_told_apart(autojump_clock):
    system = Scripted()
    observed = await round_runner.run_round(system.live, scenario("idle+sigkill"))
    system.live.ledger = Ledger(None)
    await round_runner.conclude(system.live, [observed])
    assert len(system.orders) == ORDERS


async def test_the_final_sigterm_does_not_count_as_the_last_rounds_fault(autojump_clock):
    async def stop_in_vain(number, which):
        await stop(number, which)
        return False

    system = Scripted()
    supervisor = system.live.instances.supervisor
    stop, supervisor.begin_stop = supervisor.begin_stop, stop_in_vain
    observed = await round_runner.run_round(system.live, scenario("idle+sigterm"))
    supervisor.begin_stop = stop
    assert await last_verdict(system.live, observed) == ("no SIGTERM was sent", [])


@pytest.mark.parametrize(("failing_s", "rules"), [(30, []), (1000, ["wrong"])])
async def test_a_failed_invariant_counts_unless_it_holds_within_the_patience(
    autojump_clock, monkeypatch, failing_s, rules
):
    async def run_shell(*_):
        return b"", "exited with status 1" if trio.current_time() < failing_s else None, 1

    monkeypatch.setattr(invariant, "run_shell", run_shell)
    live = Scripted().live
    live.invariant, live.limits = ("check", {}), Limits(4, 10, 4)
    rounds = [await round_runner.run_round(live, scenario("idle+sigkill"))]
    assert rounds[0].violation is not None
    (observed,) = await round_runner.wait_out(live, rounds, Limits(60, 60, 60))
    assert [each.rule for each in judged(live, observed).findings] == rules


async def test_a_service_that_seemed_to_hang_gets_the_patience_once_however_long_it_crawls(
    autojump_clock,
):
    def crawl():
        if trio.current_time() > began_s + 5 * len(system.orders):
            system.orders.append(system.orders[0])
            offsets = live.reading.offsets
            offsets.ends[FIRST] = offsets.seeded_ends[FIRST] = len(system.orders)

    system = Scripted()
    system.works, live = bool, system.live
    live.limits = Limits(4, 10, 4)
    rounds = [await round_runner.run_round(live, scenario("idle+sigkill"))]
    assert rounds[0].end == "stuck"
    began_s, system.works, system.on_look = trio.current_time(), lambda: True, crawl
    with trio.fail_after(50):
        await round_runner.wait_out(live, rounds, Limits(20, 20, 20))
    assert trio.current_time() - began_s >= 20
