"""Manual assignment of replicas to a broker whose log directories are all cordoned."""

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from kbroker.common.releases.release import RELEASES
from kbroker.compat.kit import request_for
from kbroker.controller.state.create_partitions import decide_create_partitions
from kbroker.controller.state.create_topics import decide_create_topics
from kbroker.controller.state.reassignments import decide_alter_partition_reassignments
from kbroker.turns.steps import at_once
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_partitions import (
    CreatePartitionsAssignment,
    CreatePartitionsRequest,
    CreatePartitionsTopic,
)
from kbroker.wire.messages.create_topics import CreateTopicsRequest
from tests.controller.parts import SETTINGS, Cluster, directory_of, topic

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.controller.context import DecisionContext

Answer = tuple[int, str | None]


def create(context: DecisionContext, replicas: list[int]) -> Answer:
    asked = topic("new", -1, -1, assignments=[(0, replicas)])
    result = at_once(decide_create_topics(context, CreateTopicsRequest(topics=[asked])))
    (answer,) = result.response.topics
    return answer.error_code, answer.error_message


def grow(context: DecisionContext, replicas: list[int]) -> Answer:
    assigned = [CreatePartitionsAssignment(broker_ids=replicas)]
    asked = CreatePartitionsTopic(name="t", count=2, assignments=assigned)
    request = CreatePartitionsRequest(topics=[asked], timeout_ms=1_000)
    (answer,) = at_once(decide_create_partitions(context, request)).response.results
    return answer.error_code, answer.error_message


def reassign(context: DecisionContext, replicas: list[int]) -> Answer:
    request = request_for.reassign("t", {0: replicas})
    (answer,) = at_once(decide_alter_partition_reassignments(context, request)).response.responses
    return answer.partitions[0].error_code, answer.partitions[0].error_message


@pytest.mark.parametrize("ask", [create, grow, reassign])
def test_a_manual_assignment_to_a_cordoned_broker_is_refused_since_kafka_4_4(
    ask: Callable[[DecisionContext, list[int]], Answer],
) -> None:
    cluster = Cluster(brokers=2)
    cluster.create(topic("t", -1, -1, assignments=[(0, [1])]))
    cluster.heartbeat(1, cordoned_log_dirs=[directory_of(1)])
    old, new = (
        cluster.context(settings=replace(SETTINGS, release=RELEASES[name]))
        for name in ("4.3", "4.4")
    )
    refused = (
        ErrorCode.INVALID_REPLICA_ASSIGNMENT,
        "The manual partition assignment includes broker 1, but all its log directories are "
        "cordoned.",
    )
    assert ask(new, [2]) == (ErrorCode.NONE, None)
    assert ask(new, [1]) == refused
    assert ask(new, [1, 1]) == refused, "that it is there twice does not matter"
    assert ask(old, [1]) == (ErrorCode.NONE, None)
