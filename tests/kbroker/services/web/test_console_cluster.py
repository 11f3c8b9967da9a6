"""The console's overview of a cluster, and its descriptions of the checker's rules."""

from functools import partial

import pytest

from kbroker import testing
from kbroker.client.cluster import Partition, Topic, connect
from kbroker.common.releases.release import RELEASES
from kbroker.harness.check.rules import RULES
from kbroker.services.web.console import cluster, rules
from kbroker.services.web.console.app import Console
from tests.kbroker.harness.control.clients import TIMEOUT_S

from .calls import call_of, open_numeric


@pytest.mark.parametrize("release", RELEASES)
def test_the_overview_names_the_release_that_the_broker_responds_as(release, monkeypatch):
    monkeypatch.setattr("kbroker.services.web.console.context.OPTIONAL_TIMEOUT_S", TIMEOUT_S)
    with testing.broker(["well"], release=release) as kafka:
        console = Console(partial(connect, [(kafka.host, kafka.port)], open_numeric))
        found = call_of(console, "cluster")
    assert (found["release"], found["unhealthy"]["rows"]) == (release, [])


def topic(name, *states, is_internal=False):
    """Return a topic on nodes 1 to 3, with a (leader, ISR) for each partition."""
    partitions = [
        Partition(index, leader, 0, [1, 2, 3], isr) for index, (leader, isr) in enumerate(states)
    ]
    return Topic(name=name, topic_id=bytes(16), is_internal=is_internal, partitions=partitions)


def test_unhealthy_partitions_are_grouped_by_what_they_lack_and_offline_ones_come_first():
    topics = [
        topic("__own", (1, [1, 2]), is_internal=True),
        topic("a", (1, [1, 2]), (1, [1, 2, 3]), (2, [2, 1]), (1, [1])),
        topic("b", (-1, [3])),
    ]
    assert [tuple(row.values()) for row in cluster.unhealthy(topics)] == [
        ("b", "offline", [1, 2], [0], 1),
        ("a", "under-replicated", [2, 3], [3], 1),
        ("a", "under-replicated", [3], [0, 2], 2),
        ("__own", "under-replicated", [3], [0], 1),
    ]


def test_a_row_of_unhealthy_partitions_names_50_and_counts_all():
    (row,) = cluster.unhealthy([topic("wide", *[(1, [1])] * 60)])
    assert (row["partitions"], row["count"]) == (list(range(50)), 60)


def test_every_rule_of_the_checker_is_described_in_one_sentence():
    described = rules.descriptions()
    assert list(described) == [each.NAME for each in RULES]
    assert described["commit-past-end"] == "A member commits an offset above the log end offset."
    assert all(text.endswith(".") and "\n" not in text for text in described.values())


def test_a_partition_is_offline_only_without_a_leader():
    topics = [topic("a", (0, [1, 2, 3]), (0, [1, 2]), (-1, [1, 2, 3]))]
    found = [(row["state"], row["partitions"]) for row in cluster.unhealthy(topics)]
    assert found == [("offline", [2]), ("under-replicated", [1])]
