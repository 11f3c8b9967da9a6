from dataclasses import replace

import pytest

from kbroker.drills.run.rounds.readiness import partitions_to_await
from kbroker.harness.check.events import Fetching, Listed, Place
from tests.kbroker.drills.readers import BY, FIRST, group
from tests.kbroker.drills.run.live_systems import live_system_of
from tests.kbroker.drills.samples import given, options


@pytest.mark.parametrize(
    ("is_at_latest", "has_group", "awaited"),
    [(True, False, {FIRST}), (False, True, {FIRST}), (False, False, set())],
)
async def test_a_fed_service_is_awaited_if_it_reads_from_the_end_or_in_a_group(
    is_at_latest, has_group, awaited
):
    live = live_system_of({"in": [given()]})
    live.system = replace(live.system, options=options(feed="true"))
    live.log.feed(Listed(BY, Place(*FIRST), 0, is_latest=is_at_latest))
    live.log.feed(Fetching(BY, Place(*FIRST), 0))
    live.reading.set_groups([group()] if has_group else [])
    assert partitions_to_await(live, live.target) == awaited
