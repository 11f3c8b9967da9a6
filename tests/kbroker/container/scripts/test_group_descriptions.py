"""The tables of kafka-consumer-groups --describe."""

from functools import partial

import pytest

from kbroker.client.admin.group_offsets import commit_offsets, delete_group
from kbroker.client.admin.groups import find_groups
from kbroker.client.errors import BrokerError
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.container.scripts import group_descriptions
from kbroker.container.scripts.consumer_groups import SYNTAX
from kbroker.container.scripts.options import parse
from tests.kbroker.client.simulated_cluster import cluster_of


async def test_the_groups_before_one_that_is_deleted_meanwhile_are_printed(
    capsys, monkeypatch
) -> None:
    async def find_and_delete(cluster, names):
        found = await find_groups(cluster, names)
        await delete_group(cluster, "b")
        return found

    monkeypatch.setattr(group_descriptions, "find_groups", find_and_delete)
    async with cluster_of(TopicSpec("t", 1)) as (cluster, _):
        for name in "abc":
            await cluster.retry(partial(commit_offsets, cluster, name, {("t", 0): 0}))
        with pytest.raises(BrokerError, match="Cannot describe group 'b'"):
            await group_descriptions.describe(cluster, parse(SYNTAX, ["--all-groups"]))
    assert [line.split()[0] for line in capsys.readouterr().out.splitlines() if line] == [
        "GROUP",
        "a",
    ]
