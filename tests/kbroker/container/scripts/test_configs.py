"""The requests of kafka-configs."""

from __future__ import annotations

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
