"""Java's share consumer, and Kafka's tools for share groups."""

import re
import subprocess
from typing import TYPE_CHECKING

import pytest

from kbroker import testing
from kbroker.compat import apache
from kbroker.compat.behaviour.groups import coordinate
from kbroker.compat.behaviour.share_groups import configure, lag
from kbroker.compat.behaviour.topic_requests import (
    assert_none,
    fetch,
    fetch_request,
    make_topic,
    produce,
    whole_batches,
)
from kbroker.compat.checking import CHECKS
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import comes_to
from kbroker.compat.raw import Connector
from kbroker.compat.tool_process import run_tool
from kbroker.storage.record.batch import records
from kbroker.wire.messages.share_fetch import ShareFetchRequest

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from kbroker.compat.brokers import Broker

pytestmark = [
    pytest.mark.java,
    pytest.mark.client("java"),
    pytest.mark.needs.with_args(ShareFetchRequest),
]

VALUES = (b"reject", b"poison", b"retry", b"slow", *[b"plain"] * 96)
DELIVERIES = len(VALUES) + 4 + 1
HAS_QUEUE = apache.chosen().features.get("share.version", 0) >= 2


def work(bootstrap: str, classes: Path, group: str, topic: str, *config: str) -> int:
    """Finish one round of VALUES with three consumers. Return the number of deliveries."""
    arguments = (
        bootstrap,
        group,
        topic,
        "3",
        str(len(VALUES)),
        "share.acknowledgement.mode=explicit",
        *config,
    )
    command = apache.java_command(
        "ShareWorkers", *arguments, flags=apache.SHORT_RUN, classes=classes
    )
    done = subprocess.run(command, capture_output=True, text=True, timeout=180, check=False)
    assert done.returncode == 0, done.stderr[-4000:]
    return int(done.stdout.split()[-2])


def queue_config(name: str) -> dict[str, str | None]:
    return {
        "errors.deadletterqueue.topic.name": name,
        "errors.deadletterqueue.copy.record.enable": "true",
    }


@pytest.mark.parametrize(
    "mode", ["batch_optimized", pytest.param("record_limit", marks=pytest.mark.full)]
)
def test_java_share_consumers_finish_a_topic_and_kafkas_tools_manage_their_group(
    broker: Broker, java_classes: Path, unique: Callable[[str], str], mode: str
) -> None:
    group, topic = unique("workers"), unique("jobs")

    def tool(*words: str) -> str:
        return run_tool(
            "share-groups", "--bootstrap-server", broker.bootstrap, "--group", group, *words
        )

    with broker.connect() as raw:
        coordinate(raw, group)
        configure(
            raw, group, {"share.assignment.interval.ms": "0", "share.auto.offset.reset": "earliest"}
        )
        if HAS_QUEUE:
            configure(raw, group, queue_config(f"dlq.{topic}"))
            queue_id = make_topic(raw, f"dlq.{topic}", errors_deadletterqueue_group_enable="true")
        make_topic(raw, topic)
        assert_none(produce(raw, topic, batch(*VALUES)).error_code)
        config = (f"share.acquire.mode={mode}", "max.poll.records=30")
        assert work(broker.bootstrap, java_classes, group, topic, *config) == DELIVERIES
        comes_to(lambda: lag(raw, group, topic), 0)
        if HAS_QUEUE:
            letters = [
                one
                for each in whole_batches(fetch(raw, fetch_request(queue_id, 0)))
                for one in records(each)
            ]
            assert [
                (each.value, [(value or b"").decode() for _, value in each.headers])
                for each in letters
            ] == [
                (b"reject", [topic, "0", "0", group, "1", "Offset rejected by client."]),
                (
                    b"poison",
                    [topic, "0", "1", group, "5", "Offset delivery count exceeded the threshold."],
                ),
            ]
    listed = run_tool("groups", "--bootstrap-server", broker.bootstrap, "--list", "--share")
    assert re.search(rf"{group} +Share +share", listed)
    assert "Empty" in tool("--describe", "--state")
    tool("--reset-offsets", "--topic", topic, "--to-earliest", "--execute")
    assert re.search(rf"{topic} +0 +0 +100\b", tool("--describe"))
    assert "Successful" in tool("--delete-offsets", "--topic", topic)
    assert "was successful" in tool("--delete")


@pytest.mark.full
@pytest.mark.own_broker
def test_a_share_group_continues_as_leadership_moves_across_three_nodes(java_classes: Path) -> None:
    settings = {
        "errors.deadletterqueue.auto.create.topics.enable": "true",
        "share.coordinator.state.topic.num.partitions": "3",
    }
    with testing.cluster(3, ["jobs"], settings, check=CHECKS.is_on) as kafka:
        host, port = kafka.bootstrap.split(",")[0].split(":")
        with Connector(guard=None).connect(host, int(port)) as raw:
            configure(raw, "g", {"share.auto.offset.reset": "earliest", **queue_config("dlq.jobs")})
        for node in (1, 2, 3):
            kafka.move_leader("jobs", 0, to=node)
            kafka.produce("jobs", list(VALUES))
            assert work(kafka.bootstrap, java_classes, "g", "jobs") == DELIVERIES
            kafka.wait.group("g", lag=0)
        assert [each.value for each in kafka.records("dlq.jobs")] == [b"reject", b"poison"] * 3
