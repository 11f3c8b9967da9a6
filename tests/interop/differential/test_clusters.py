"""Three nodes of this checkout's kbroker against three of Apache Kafka, through one that does not
lead the quorum.
"""

from functools import partial
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.differential.recording import SETTINGS
from kbroker.compat.differential.report import as_text
from kbroker.compat.differential.run import compare_brokers
from kbroker.compat.differential.scenarios import all_scenarios, clusters, scenarios_of
from kbroker.compat.kit.waiting import TIMEOUT_S, comes_to
from tests.interop.quorum.node_requests import listed_brokers
from tests.interop.quorum.nodes import BOTH, BROKER, CONTROLLER, ONE_REPLICA, nodes, start_together

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path

    from tests.interop.quorum.nodes import Node

AT_ONCE = 12
TIMING = {key: value for key, value in SETTINGS.items() if key != "node.id"}
# A busy machine can hold up a node for seconds. An election or a fencing in only one cluster would
# then change its responses: a forwarded CreateTopics is sent again, and finds its own topic.
NO_FAILOVER = dict.fromkeys(
    ("controller.quorum.fetch.timeout.ms", "broker.session.timeout.ms"), str(int(TIMEOUT_S * 1000))
)
# It can also stretch a scenario beyond the session of a member that sends no heartbeat.
LONG_SESSIONS = {
    f"group.{kind}.{key}": "600000"
    for kind in ("consumer", "share", "streams")
    for key in ("session.timeout.ms", "max.session.timeout.ms")
}


@pytest.fixture
def pair(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[tuple[Node, Node]]:
    """Start a cluster of each kind, and provide their first nodes, which do not lead the quorum.

    The fixture's parameter gives the roles of all nodes.
    """
    roles: Mapping[int, str] = request.param
    clusters = [
        nodes(
            tmp_path / name,
            ours=frozenset(roles if name == "kbroker" else ()),
            count=len(roles),
            settings=ONE_REPLICA | TIMING | NO_FAILOVER | LONG_SESSIONS,
            roles=roles,
        )
        for name in ("apache", "kbroker")
    ]
    every = [node for cluster in clusters for node in cluster]
    try:
        for cluster in clusters:
            start_together(cluster[1:])  # they elect one of themselves
            cluster[0].begin()
            cluster[0].ready()
            brokers = {node_id for node_id, role in roles.items() if role != CONTROLLER}
            # A broker serves once it is unfenced, which its own metadata shows a moment later.
            comes_to(partial(listed_brokers, cluster[0]), brokers)
        yield clusters[0][0], clusters[1][0]
    finally:
        for node in every:
            node.kill()


@pytest.mark.full
@pytest.mark.parametrize("pair", [{1: BROKER, 2: CONTROLLER}], indirect=True)
def test_a_broker_with_a_separate_controller_responds_as_apache_kafka_does(
    pair: tuple[Node, Node],
) -> None:
    """All single-node scenarios run, except malformed frames."""
    scenarios = [s for s in all_scenarios() if not s.name.startswith("frames.")]
    report = compare_brokers(*pair, scenarios, at_once=AT_ONCE).report
    assert not report.differences, as_text(report)
    assert report.steps > 10_000


@pytest.mark.full
@pytest.mark.parametrize("pair", [{1: BOTH, 2: BOTH, 3: BOTH}], indirect=True)
def test_a_three_node_cluster_responds_as_apache_kafka_does(pair: tuple[Node, Node]) -> None:
    """Some partitions and coordinators are on other brokers."""
    run = compare_brokers(*pair, scenarios_of(clusters.__name__), at_once=AT_ONCE)
    assert not run.report.differences, as_text(run.report)
    assert not {name: observed.end for name, observed in run.right.items() if observed.end}
    assert run.report.steps > 1_000
