"""A controller joins a quorum of the other kind, leads it, and the other one leaves."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from kbroker.compat.kit.waiting import comes_to
from kbroker.compat.tool_process import run_tool
from tests.interop.quorum.node_requests import TURNS_MAX, create, leader, names
from tests.interop.quorum.nodes import directory_id, joining_nodes

if TYPE_CHECKING:
    from pathlib import Path

    from tests.interop.quorum.nodes import Node


def tool(node: Node, *arguments: str) -> str:
    bootstrap = ["--bootstrap-server", node.bootstrap]
    return run_tool("metadata-quorum", *bootstrap, *arguments)


def voters(node: Node) -> set[int]:
    described = tool(node, "describe", "--replication")
    rows = (line.split() for line in described.splitlines())
    return {int(row[0]) for row in rows if row and row[-1] in ("Leader", "Follower")}


def remove(node: Node, removed: Node) -> None:
    """Remove a controller, and retry: Apache Kafka's leader sometimes claims not to lead."""
    who = ["--controller-id", str(removed.id), "--controller-directory-id", directory_id(removed)]
    for _ in range(TURNS_MAX):
        try:
            tool(node, "remove-controller", *who)
        except apache.ToolError as error:
            if "NotLeaderOrFollowerException" not in str(error):
                raise
        else:
            return
    pytest.fail("the leader does not remove the other controller")


@pytest.mark.full
@pytest.mark.parametrize("first_is_ours", [True, False])
def test_a_controller_joins_a_mixed_quorum_and_leads_once_the_original_one_has_left(
    tmp_path: Path, first_is_ours: bool
) -> None:
    first, second = joining_nodes(tmp_path, ours=frozenset({1 if first_is_ours else 2}))
    try:
        first.begin()
        first.ready()
        create(first, "before")
        second.begin()
        second.ready()
        assert voters(first) == {1}
        add = ["--command-config", str(second.properties), "add-controller"]
        tool(first, *add)
        assert voters(second) == {1, 2}
        create(second, "together")
        # kbroker leads the two, since it also wins the election after its own restart. So it
        # removes either the other controller or itself.
        ours = first if first_is_ours else second
        for _ in range(TURNS_MAX):
            first.restart()
            if leader(first) == ours.id:
                break
        else:
            pytest.fail(f"kbroker has won none of {TURNS_MAX} elections")
        create(first, "led")
        remove(second, first)
        assert voters(second) == {2}
        create(second, "after")
        created = {"before", "together", "led", "after"}
        comes_to(lambda: names(second) ^ created, set(), interval_s=0.1)
    finally:
        first.kill()
        second.kill()


@pytest.mark.full
@pytest.mark.parametrize("is_formatted_by_us", [True, False])
def test_a_standalone_quorum_passes_between_kbroker_and_apache_kafka(tmp_path, is_formatted_by_us):
    """One of them formats the directory, and the other one starts first."""
    (node,) = joining_nodes(tmp_path, ours=frozenset({1} if is_formatted_by_us else ()), count=1)
    node.format()
    created = set()
    try:
        for turn in range(3):
            node.is_ours = not node.is_ours
            node.start()
            created.add(f"turn-{turn}")
            create(node, f"turn-{turn}")
            comes_to(lambda: names(node) ^ created, set(), interval_s=0.1)
            node.stop()
    finally:
        node.kill()
