"""The broker of one run."""

import pytest

from kbroker.harness.control.drills.drilling import find_drill
from kbroker.testing.drills.options import Options
from kbroker.testing.drills.stage import open_stage


@pytest.mark.parametrize(
    ("name", "asked", "count"),
    [
        ("calm", {"is_service": True}, 1),
        ("calm", {"is_service": True, "settings": {"offsets.topic.num.partitions": "2"}}, 2),
        ("cold-start", {"is_service": True}, 50),
        ("calm", {}, 50),
    ],
)
async def test_a_service_gets_one_offsets_partition_unless_more_would_matter(name, asked, count):
    options = Options(command=["true"], **asked)
    async with open_stage(options, find_drill(name)) as stage, stage.hub.client() as cluster:
        await cluster.coordinator("billing")
        assert len((await cluster.topic("__consumer_offsets")).partitions) == count
