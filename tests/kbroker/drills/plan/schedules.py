"""A service with two links, and its schedules."""

from kbroker.drills.plan.schedule import schedule_of
from kbroker.drills.troubles.moments import Site
from tests.kbroker.drills.samples import DB, options, profile, working

LINKS = {"db": ("localhost", 1), "cache": ("localhost", 2)}
READS = working(Site.FETCH, Site.COMMIT, count=30)
WRITES = READS | working(Site.WRITE, count=30)
SHOP = profile(calls=WRITES | working(DB, count=30), record_count=30)


def scheduled(seen=SHOP, drawn=1, **asked):
    return schedule_of(options(links=LINKS, **asked), seen, drawn)


def names(cells):
    return [str(each) for each in cells]
