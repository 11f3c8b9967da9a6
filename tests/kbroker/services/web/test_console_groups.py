"""The console's calls for consumer (KIP-848) and streams groups."""

from functools import partial

import pytest

from kbroker.client.cluster import connect
from kbroker.harness.control.errors import ControlError
from kbroker.services.web.console.app import Console
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from tests.kbroker.broker.coordinators.group.streams.streams_group import join_request
from tests.kbroker.harness.control.clients import TIMEOUT_S, ask

from .calls import call_of, open_numeric

JOINS = {
    "consumer": ConsumerGroupHeartbeatRequest(
        group_id="g",
        member_id="one",
        rebalance_timeout_ms=60_000,
        subscribed_topic_names=["in"],
        topic_partitions=[],
    ),
    "streams": join_request("one"),
}


@pytest.mark.kafka(topics={"in": 1, "log": 1}, settings={"offsets.topic.num.partitions": 1})
@pytest.mark.parametrize("kind", JOINS)
def test_a_group_is_described_and_reset_and_deleted_once_it_is_empty(kafka, kind, monkeypatch):
    monkeypatch.setattr("kbroker.services.web.console.context.OPTIONAL_TIMEOUT_S", TIMEOUT_S)
    call = partial(call_of, Console(partial(connect, [(kafka.host, kafka.port)], open_numeric)))
    reset = partial(call, "groups.reset", group="g", topic="in", offsets=[[0, 1]])
    kafka.produce("in", ["a", "b", "c"])
    ask(kafka, FindCoordinatorRequest(coordinator_keys=["g"]))
    assert not ask(kafka, JOINS[kind]).error_code

    (member,) = call("groups.describe", group="g")["members"]
    assert (member["member_id"], member["partitions"]) == ("one", [["in", 0]])
    with pytest.raises(ControlError, match="has members"):
        reset()
    with pytest.raises(ControlError, match="has members"):
        call("groups.delete", group="g")
    kafka.evict("g")
    assert call("groups.plan", group="g", topic="in", to="latest")["rows"][0]["new"] == 3
    reset()
    (row,) = call("groups")["rows"]
    assert (row["type"], row["state"], row["lag"], row["topics"]) == (kind, "Empty", 2, ["in"])
    call("groups.delete", group="g")
    assert call("groups")["rows"] == []
