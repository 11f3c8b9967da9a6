"""The requests of kafka-configs."""

import pytest

from kbroker.client.admin.topics import delete_topic
from kbroker.client.errors import ClientError
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.container.scripts import configs
from tests.kbroker.client.simulated_cluster import cluster_of


async def test_topics_share_requests_and_each_is_printed_with_its_own_configs(
    capsys, monkeypatch
) -> None:
    monkeypatch.setattr(configs, "TOPICS_PER_REQUEST", 4)
    topics = [TopicSpec(f"t{n}", 1, configs={"retention.ms": f"{n}000"}) for n in range(1, 10)]
    async with cluster_of(*topics) as (cluster, links):
        before = links.sent_count
        await configs._describe(cluster, "topics", None, False)
        assert links.sent_count - before == 1 + 3  # Metadata and DescribeConfigs
    lines = capsys.readouterr().out.splitlines()
    assert {a: b.split()[0] for a, b in zip(lines[::2], lines[1::2], strict=True)} == {
        f"Dynamic configs for topic t{n} are:": f"retention.ms={n}000" for n in range(1, 10)
    }
    assert lines[1].count("synonyms={DYNAMIC_TOPIC_CONFIG:retention.ms=") == 1


async def test_the_topics_before_one_that_cannot_be_described_are_printed(
    capsys, monkeypatch
) -> None:
    async def names_before_deletion(cluster, kind):
        await cluster.refresh(None)
        await delete_topic(cluster, "b")
        return ["a", "b", "c"]

    monkeypatch.setattr(configs, "_names", names_before_deletion)
    topics = [TopicSpec(name, 1, configs={"retention.ms": "5"}) for name in "abc"]
    async with cluster_of(*topics) as (cluster, _):
        with pytest.raises(ClientError, match="'b'"):
            await configs._describe(cluster, "topics", None, False)
    assert [line.split(" sensitive")[0] for line in capsys.readouterr().out.splitlines()] == [
        "Dynamic configs for topic a are:",
        "  retention.ms=5",
        "Dynamic configs for topic b are:",
    ]
