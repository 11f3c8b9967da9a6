"""Which groups, producers and topics of a service the baseline rounds give aims to."""

from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.faults.moments import Site
from kbroker.drills.plan.fixed import fixed_part
from kbroker.drills.search.profiling import after_second_round
from tests.kbroker.drills.readers import group
from tests.kbroker.drills.run.live_systems import live_system_of
from tests.kbroker.drills.samples import given, profile


def profiled(members, first, second=None, **seen):
    """Return the profile after two rounds, whose summaries have these fields."""
    live = live_system_of({"in": [given()]})
    live.reading.set_groups([group(name=each) for each in members])
    live.round.of("").summary = RoundSummary((), **(second or first))
    live.progress.measure = lambda _: profile().pace
    return after_second_round(live, RoundSummary((), **first), {}, live.target, profile(**seen))


def scenarios_of(seen, essential):
    (found,) = (e for e in fixed_part(seen, [], [], has_cluster=False) if e.name == essential)
    return [str(each) for each in found.scenarios]


async def test_each_of_two_groups_is_evicted_and_an_only_group_needs_no_aim():
    both = profiled(["audit", "billing"], {"committing": {"audit", "billing"}})
    assert scenarios_of(both, "an eviction") == ["commit@audit+eviction", "commit@billing+eviction"]
    only = profiled(["billing"], {"committing": {"billing"}})
    assert scenarios_of(only, "an eviction") == ["commit+eviction"]


async def test_a_group_that_has_not_committed_in_both_rounds_gets_no_aim():
    members = ["billing", "billing-retry-1000", "billing-dlt"]
    seen = profiled(members, {"committing": {"billing"}}, {"committing": {*members[:2]}})
    assert seen.groups == ("billing", "billing-dlt", "billing-retry-*")
    assert seen.aims[Site.COMMIT] == ("billing",)


async def test_a_group_that_only_stores_offsets_is_not_evicted():
    seen = profiled(["billing"], {"committing": {"billing", "rates"}})
    assert scenarios_of(seen, "an eviction") == ["commit@billing+eviction"]
    assert "commit@rates+reset+sigkill" in scenarios_of(seen, "a crash before a commit")
    assert seen.aims[Site.HEARTBEAT] == ("billing",)


async def test_producers_that_swap_their_topics_between_rounds_are_one_pool():
    first = {"producers": {"tx-0": {"a"}, "tx-1": {"b"}}}
    assert profiled(["g"], first).aims[Site.END] == ("tx-0", "tx-1")
    swapped = profiled(["g"], first, {"producers": {"tx-0": {"b"}, "tx-1": {"a"}}})
    assert (swapped.producers, swapped.aims) == (("tx-*",), {})


async def test_output_topics_get_aims_only_beside_several_groups_or_producers():
    wrote = {"acknowledged_topics": {"a", "b"}, "written": {("a", 0), ("b", 0)}}
    assert Site.WRITE not in profiled(["g"], wrote | {"committing": {"g"}}).aims
    assert profiled(["g", "h"], wrote | {"committing": {"g", "h"}}).aims[Site.WRITE] == ("a", "b")
