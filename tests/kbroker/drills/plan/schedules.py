"""A service with two links and its schedules, and the profiles of a system of three services."""

from dataclasses import replace

from kbroker.drills.faults.moments import Site
from kbroker.drills.plan.schedule import schedule_of
from kbroker.drills.report_building.coverage import essential_results
from kbroker.drills.round_verdicts import Verdict
from tests.kbroker.drills.samples import DB, observed, options, profile, working

LINKS = {"db": ("localhost", 1), "cache": ("localhost", 2)}
READS = working(Site.FETCH, Site.COMMIT, count=30)
WRITES = READS | working(Site.WRITE, count=30)
SHOP = profile(calls=WRITES | working(DB, count=30), record_count=30)


def scheduled(seen=SHOP, drawn=1, **asked):
    return schedule_of(options(links=LINKS, **asked), seen, drawn)


def names(scenarios):
    return [str(each) for each in scenarios]


def states(schedule, verdicts=None, interrupted=""):
    if verdicts is None:
        verdicts = {each: Verdict(observed()) for each in schedule.essential}
    return {each.name: each.state for each in essential_results(schedule, verdicts, interrupted)}


GROUPS = ("audit-*", "billing")


ORDERS = profile(calls=WRITES, record_count=30, reads=frozenset({"in"}), groups=("orders",))


TWO_GROUPS = replace(ORDERS, groups=GROUPS, aims={Site.COMMIT: GROUPS})


PAYMENTS = replace(TWO_GROUPS, calls=WRITES | working(DB, count=30), is_downstream=True)


STOCK = profile(calls=working(Site.WRITE, count=30), has_group=False, is_downstream=True)


SYSTEM = replace(ORDERS, services={"orders": ORDERS, "payments": PAYMENTS, "stock": STOCK})
