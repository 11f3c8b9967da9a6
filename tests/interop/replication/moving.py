"""Moves topics to other nodes with Apache Kafka's tool."""

import json
from typing import TYPE_CHECKING

from kbroker.compat.kit.waiting import read_until
from tests.interop.replication import cluster_admin

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from kbroker.compat.tool_process import ToolProcess
    from tests.interop.quorum.nodes import Node


def move(
    tools: ToolProcess, cluster: Sequence[Node], folder: Path, topics: Sequence[str], to: list[int]
) -> str:
    """Generate, execute and verify a reassignment, and return the tool's final output."""
    common = ["--bootstrap-server", cluster_admin.bootstrap(cluster)]
    wanted, plan = folder / "topics.json", folder / "plan.json"
    wanted.write_text(json.dumps({"version": 1, "topics": [{"topic": name} for name in topics]}))
    generated = tools.run(
        *("reassign-partitions", *common, "--topics-to-move-json-file", str(wanted)),
        *("--broker-list", ",".join(map(str, to)), "--generate"),
    )
    plan.write_text(generated.partition("Proposed partition reassignment configuration\n")[2])
    arguments = [*common, "--reassignment-json-file", str(plan)]
    tools.run("reassign-partitions", *arguments, "--execute")
    said = read_until(
        lambda: tools.run("reassign-partitions", *arguments, "--verify"),
        # The tool asks the controller and then any broker, whose replica set may still be the old.
        lambda said: "is still in progress" not in said and "rather than" not in said,
        interval_s=0.2,
    )
    return said
