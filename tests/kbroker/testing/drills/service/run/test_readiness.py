from dataclasses import replace

import pytest

from kbroker.harness.check.events import Fetching, Listed, Place
from kbroker.testing.drills.service.run.readiness import partitions_to_await
from tests.kbroker.testing.drills.service.readers import BY, FIRST, group
from tests.kbroker.testing.drills.service.samples import given, options
from tests.kbroker.testing.drills.service.sessions import session_of


@pytest.mark.parametrize(
    ("is_at_latest", "has_group", "awaited"),
    [(True, False, {FIRST}), (False, True, {FIRST}), (False, False, set())],
)
async def test_a_fed_service_is_awaited_if_it_reads_from_the_end_or_in_a_group(
    is_at_latest, has_group, awaited
):
    session = session_of({"in": [given()]})
    session.service = replace(session.service, options=options(feed="true"))
    session.log.feed(Listed(BY, Place(*FIRST), 0, is_latest=is_at_latest))
    session.log.feed(Fetching(BY, Place(*FIRST), 0))
    session.reading.set_groups([group()] if has_group else [])
    assert partitions_to_await(session) == awaited
