"""A quorum of both kinds of nodes: each kind leads it, and brokers register with the other."""

import re
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.kit.waiting import read_until
from kbroker.compat.tool_process import run_tool
from tests.interop.quorum.node_requests import TURNS_MAX, create, leader, names
from tests.interop.quorum.nodes import Node, nodes, started

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[list[Node]]:
    """Start one kbroker node and two Apache Kafka nodes."""
    found = nodes(tmp_path, ours=frozenset({1}))
    with started(found):
        yield found


def hand_over_to_kbroker(cluster: list[Node], active: Node, topic: str) -> None:
    """Kill the leader while only kbroker has its newest topic, so that no other node can win.

    With equal logs, Apache Kafka's follower nearly always wins: it refuses pre-votes until its
    fetch timeout has passed, and then asks for them itself.
    """
    (behind,) = (node for node in cluster if not node.is_ours and node is not active)
    behind.kill()
    create(active, topic)
    active.kill()
    behind.start()


@pytest.mark.full
def test_kbroker_and_apache_kafka_each_lead_a_mixed_quorum_and_their_logs_agree(
    cluster: list[Node],
) -> None:
    created: set[str] = set()
    led = set()
    for turn in range(TURNS_MAX):
        alive = next(node for node in cluster if node.running)
        active = cluster[leader(alive) - 1]
        led.add(active.is_ours)
        for node in cluster:
            create(node, f"t{turn}-{node.id}")
            created.add(f"t{turn}-{node.id}")
        if led == {True, False} and turn >= 2:
            break
        if True in led:
            active.kill()
        else:
            hand_over_to_kbroker(cluster, active, f"t{turn}-ahead")
            created.add(f"t{turn}-ahead")
        other = next(node for node in cluster if node is not active)
        create(other, f"t{turn}-meanwhile")
        created.add(f"t{turn}-meanwhile")
        active.start()
    else:
        pytest.fail(f"in {TURNS_MAX} elections only one kind has won")
    read_until(
        lambda: [names(node) ^ created for node in cluster],
        lambda differing: not any(differing),
        interval_s=0.1,
    )
    described = run_tool(
        "metadata-quorum", "--bootstrap-server", cluster[0].bootstrap, "describe", "--replication"
    )
    assert len(re.findall("Leader|Follower", described)) == 3
    logs = sorted((node.metadata_log for node in cluster), key=len)
    assert len(logs[0]) > 10_000
    assert all(longest.startswith(logs[0]) for longest in logs[1:])
