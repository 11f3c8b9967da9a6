"""A service with one link, and the scenarios that are planned for it."""

from kbroker.drills.faults.moments import Phase, Site
from kbroker.drills.plan.planning import plan
from tests.kbroker.drills.samples import DB, profile, working

CALLS = working(Site.FETCH, Site.WRITE, Site.COMMIT) | working(DB, count=3)
WITH_LINK = profile(calls=CALLS | {(Phase.START, DB): 2, (Phase.STOP, Site.COMMIT): 1})


def scenarios_of(seen=WITH_LINK, only=(), skip=(), has_cluster=True):
    drills = plan(seen, only, skip, has_cluster=has_cluster)
    return list(dict.fromkeys(scenario for each in drills for scenario in each.drill.scenarios))
