"""A start is refused if a stored topic would delete records that the start asks it to keep."""

import pytest

from kbroker.broker.node.errors import StartupError
from kbroker.config.parsers.topic_spec import TopicSpec
from tests.sim.simulator.broker import Machine

COMPACT = {"cleanup.policy": "compact"}
FOREVER = {"retention.ms": "-1"}


async def start(machine, *configs, **settings):
    async with machine.broker(*(TopicSpec("t", 1, each) for each in configs), **settings):
        pass


@pytest.mark.parametrize(
    ("stored", "wanted"),
    [
        ({}, FOREVER),
        ({"retention.ms": "1000"}, {"retention.ms": "1001"}),
        ({"retention.bytes": "1000"}, {"retention.bytes": "-1"}),
        ({}, COMPACT),
        ({}, {"cleanup.policy": ""}),
        (COMPACT, {"cleanup.policy": "delete"}),
        ({"cleanup.policy": "compact,delete"}, COMPACT),
        (COMPACT, {"min.compaction.lag.ms": "1"}),
        (COMPACT, {"delete.retention.ms": "86400001"}),
    ],
)
async def test_a_topic_that_deletes_more_is_refused_until_it_is_altered(stored, wanted):
    machine, ((key, text),) = Machine(), wanted.items()
    await start(machine, stored)
    with pytest.raises(StartupError, match=f"topic t exists with {key}=.* that {key}={text} would"):
        await start(machine, wanted)
    await start(machine, wanted, settings={"kbroker.topics.alter": "true"})
    await start(machine, wanted)


@pytest.mark.parametrize(
    ("stored", "wanted"),
    [
        ({}, {"retention.ms": "604800000"}),
        ({}, {"retention.ms": "1000"}),
        (FOREVER, {"retention.ms": "1000", "retention.bytes": "1000"}),
        (FOREVER, COMPACT),
        (COMPACT, FOREVER),
        (COMPACT, {"cleanup.policy": "compact,delete"}),
        ({}, {"delete.retention.ms": "86400001", "max.message.bytes": "2000000"}),
    ],
)
async def test_a_topic_that_deletes_no_more_starts_and_is_never_altered(stored, wanted):
    machine = Machine()
    await start(machine, stored)
    await start(machine, wanted)
    await start(machine, wanted, settings={"kbroker.topics.alter": "true"})
    await start(machine, stored)


async def test_only_the_first_entry_of_a_topic_counts():
    machine = Machine()
    await start(machine, {}, FOREVER)
    await start(machine, {}, FOREVER)


async def test_an_invalid_retention_is_refused_for_a_stored_topic_too():
    machine = Machine()
    await start(machine, {})
    with pytest.raises(StartupError, match="topic t: Invalid value forever"):
        await start(machine, {"retention.ms": "forever"})
