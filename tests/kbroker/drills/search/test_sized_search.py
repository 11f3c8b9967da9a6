"""Long waits, and the reduction of sizes, in a search with scripted rounds."""

import pytest
import trio

from kbroker.drills.search.suspicions import REDUCTION_S
from tests.kbroker.drills.samples import checked, scenario

from .searches import RESETS, World, accepting, failed

SHORT = [f"db.{number}+reset" for number in range(1, 401)]
LONGEST, LONG, MINUTE = (f"write+down:lasts={each}s" for each in (288, 125, 62))


@pytest.fixture
def world():
    return World()


def loses_from(lasts_s):
    return lambda name: "down" in name and scenario(name).lasts_s >= lasts_s


async def test_a_slow_trickle_waits_in_a_job_of_its_own_too(autojump_clock, world):
    slow, world.round_s = "idle+trickle:gap=12s", 10
    await world.run([*SHORT, slow], jobs=2)
    assert [each[0] for each in world.starts if slow in each] == [slow]


async def test_a_wait_of_minutes_begins_at_once_in_a_job_of_its_own(autojump_clock, world):
    world.round_s = 10
    verdicts = await world.run([*SHORT, LONGEST, LONG], jobs=2)
    assert sorted(world.starts) == [SHORT[:30], [LONGEST]]
    assert (len(verdicts), trio.current_time()) == (1 + 30, 300)


async def test_a_wait_that_cannot_end_in_time_leaves_its_job_to_a_shorter_one(
    autojump_clock, world
):
    world.round_s = 10
    verdicts = await world.run([*SHORT, LONGEST, LONG, MINUTE], budget_s=220, jobs=2)
    assert [each for each in verdicts if "down" in each] == [LONG, MINUTE]
    assert trio.current_time() <= 220


@pytest.mark.parametrize(("budget_s", "is_tried"), [(80, False), (90, True)])
async def test_one_job_waits_for_minutes_only_after_all_short_scenarios(
    autojump_clock, world, budget_s, is_tried
):
    told = []
    verdicts = await world.run([MINUTE, *RESETS], budget_s=budget_s, on_long_work=told.append)
    assert list(verdicts) == [*RESETS, *[MINUTE] * is_tried]
    assert told[0].endswith("With one job, scenarios that wait for minutes come last: 1 of them.")


async def test_a_long_wait_gives_way_to_a_confirmation_and_begins_again(autojump_clock, world):
    world.loses = lambda name: name == RESETS[4]
    verdicts = await world.run([*RESETS, LONG], jobs=2)
    assert (failed(verdicts), LONG in verdicts) == ({RESETS[4]: (3, None)}, True)
    assert trio.current_time() == 5 + 1 + 126


async def test_a_kept_wait_of_minutes_runs_whatever_the_budget(autojump_clock, world):
    world.loses = loses_from(8)
    verdicts = await world.run([LONG], budget_s=0, essential=[LONG])
    assert (failed(verdicts), world.starts) == ({LONG: (1, None)}, [[LONG]] * 2)


@pytest.mark.parametrize(
    ("name", "least_s", "smallest", "repeats"),
    [
        ("write+down:lasts=47s", 10, "write+down:lasts=12s", 3),
        ("write+down:lasts=47s", 0, "write+down", 3),
        ("write+down:lasts=32s+sigterm+trickle", 30, "write+down:lasts=32s", 2),
        ("write+down:lasts=125s+large", 40, "write+down:lasts=43s", 3),
    ],
)
async def test_a_failure_is_reported_with_the_smallest_sizes_that_show_it(
    autojump_clock, world, name, least_s, smallest, repeats
):
    world.loses = loses_from(least_s)
    verdicts = await world.run([name], budget_s=900)
    assert failed(verdicts) == {smallest: (repeats, None), name: (0, smallest)}


@pytest.mark.parametrize("name", ["idle+backlog", "idle+backlog:copies=3000"])
async def test_a_failure_in_a_backlog_is_confirmed_with_the_fewest_copies_that_show_it(
    autojump_clock, world, name
):
    least, world.loses = "idle+backlog:copies=10", lambda each: scenario(each).backlog_copies >= 10
    assert failed(await world.run([name])) == {least: (3, None), name: (0, least)}
    assert world.starts[1:] == [["idle+backlog:copies=3"], *[[least]] * (1 + 3)]


async def test_a_stall_in_a_backlog_stays_a_warning_if_a_smaller_one_loses_records(
    autojump_clock, world
):
    name, least = "idle+backlog", "idle+backlog:copies=3"
    world.findings = lambda each: [checked("stuck")] * (each == name)
    world.loses = lambda each: each == least
    verdicts = await world.run([name])
    assert failed(verdicts) == {least: (3, None)}
    assert [(e.level, e.rule) for e in verdicts[name].findings] == [("warning", "stuck")]


async def test_a_stall_without_a_backlog_is_not_replaced_by_a_loss_with_smaller_sizes(
    autojump_clock, world
):
    name = "write+down:lasts=47s"
    world.findings = lambda each: [checked("stuck")] * (each == name)
    world.loses = lambda each: each != name
    verdicts = await world.run([name], budget_s=900)
    assert [each.rule for each in verdicts[name].errors] == ["stuck"]


async def test_a_failure_that_needs_the_whole_backlog_is_confirmed_with_it(autojump_clock, world):
    world.loses = lambda name: name == "idle+backlog"
    assert failed(await world.run(["idle+backlog"])) == {"idle+backlog": (3, None)}


async def test_recreated_input_meets_a_service_that_has_seen_no_earlier_offsets(
    autojump_clock, world
):
    await world.run([RESETS[0], "idle+recreated-input"])
    assert world.starts == [[RESETS[0]], ["idle+recreated-input"]]


async def test_a_scenario_to_which_a_failure_was_reduced_is_not_tried_again(autojump_clock, world):
    world.loses = loses_from(0)
    verdicts = await world.run(["write+down:lasts=8s", "write+down"])
    assert failed(verdicts)["write+down"] == (3, None)
    assert world.starts[2:] == [["write+down"]] * (1 + 3)


async def test_a_long_outage_is_not_reduced_to_one_below_a_default_that_passes(
    autojump_clock, world
):
    name = "write+down:lasts=7s"
    world.loses = lambda tried: tried != "write+down"
    assert failed(await world.run([name])) == {name: (3, None)}


async def test_a_fault_that_is_not_needed_beside_a_load_is_left_out(autojump_clock, world):
    world.loses = lambda name: scenario(name).backlog_copies >= 400
    verdicts = await world.run(["write+reset+backlog:copies=3000:batch=1000"])
    assert failed(verdicts)["idle+backlog:copies=400"] == (3, None)


async def test_a_smaller_size_with_another_harm_does_not_replace_the_failure(autojump_clock, world):
    name, world.loses = "write+down:lasts=12s", loses_from(12)
    world.findings = lambda tried: [] if world.loses(tried) else [checked("commit-goes-back")]
    verdicts = await world.run([name])
    assert (failed(verdicts), verdicts[name].errors[0].rule) == ({name: (3, None)}, "lost")


async def test_a_smaller_size_that_failed_only_once_does_not_hide_the_failure(
    autojump_clock, world
):
    name = "write+down:lasts=12s"
    world.loses = lambda tried: tried == name or len(world.starts) == 2
    assert failed(await world.run([name])) == {name: (3, None)}


async def test_the_reduction_of_the_first_failure_has_a_limit_beyond_the_budget(
    autojump_clock, world
):
    name, world.loses = "write+down:lasts=47s", loses_from(45)
    assert failed(await world.run([name], budget_s=50)) == {name: (3, None)}
    assert 4 * 48 < trio.current_time() <= 4 * 48 + REDUCTION_S


async def test_a_larger_size_of_a_failed_scenario_comes_last_and_is_not_confirmed_again(
    autojump_clock, world
):
    world.loses = loses_from(0)
    verdicts = await world.run(["write+down", "write+down:lasts=8s", RESETS[0]])
    assert failed(verdicts)["write+down:lasts=8s"] == (0, "write+down")
    assert world.starts[4:] == [[RESETS[0], "write+down:lasts=8s"]]


@pytest.mark.parametrize(
    ("entry", "name", "is_covered"),
    [
        ("db.1+down", "db.1+down:lasts=1s+trickle", True),
        ("db.1+down:lasts=8s", "db.1+down:lasts=12s+sigterm", True),
        ("db.1+down:lasts=8s", "db.1+down", False),
        ("db.1+down+trickle", "db.1+down", False),
        ("idle+backlog:copies=400", "db.1+down+backlog:copies=1200", True),
        ("db.2+down", "db.1+down:lasts=8s", False),
    ],
)
async def test_an_accepted_scenario_covers_larger_sizes_and_added_loads_but_not_less(
    autojump_clock, world, entry, name, is_covered
):
    world.loses = lambda tried: tried == name
    verdicts = await world.run([name], accepted=accepting(entry))
    assert (verdicts[name].is_accepted, name in failed(verdicts)) == (is_covered, not is_covered)


async def test_only_a_non_essential_backlog_has_a_time_limit_and_a_large_one_forces_a_restart(
    autojump_clock, world
):
    async def run_round(live, tried, cut_s=None):
        cuts.append(cut_s - trio.current_time())
        return await world.run_round(live, tried)

    cuts, names = [], ["idle+backlog:copies=3", "idle+backlog:copies=30000", "idle+backlog"]
    world.driver.run_round = run_round
    await world.run(names, essential=names[:1])
    assert (cuts, world.starts) == ([float("inf"), 60, 299], [[each] for each in names])
