"""Which configs the simulation accepts as the reason for a removal, and which changes."""

from contextlib import nullcontext

import pytest

from kbroker.storage.log_config import LogConfig

from .checks.configs import GRACE_S, Configs
from .checks.model import Model, Violation
from .clients.common import TryAgain
from .clients.operator.facts import Fact, Refused

REPLACED_AT = 10


class Node:
    """What `Configs` sees of a node that serves clients, of its metadata and of its process."""

    is_ready = True

    def __init__(self, metadata_offset: int, *, is_paused: bool = False) -> None:
        self.image = self.process = self
        self.offset, self.is_paused = metadata_offset, is_paused


def test_a_topic_is_judged_by_its_request_and_the_defaults_whatever_the_node_believes():
    configs = Configs({"log.retention.ms": "7", "log.retention.bytes": "8"})
    configs.request("t", {"retention.ms": "-1"})
    config = configs.first("t", believed=LogConfig(retention_ms=1, retention_bytes=1))
    assert (config.retention_ms, config.retention_bytes) == (-1, 8)
    assert configs.first("unrequested", believed=LogConfig(retention_ms=1)).retention_ms == 7


def test_a_replaced_config_counts_only_on_nodes_that_may_lag_and_a_later_one_on_all():
    configs = Configs({})
    configs.request("t", {"retention.ms": "1"})
    earlier = configs.versions_of("t")
    configs.request("t", {"retention.ms": "2"})
    configs.request("t", {"retention.ms": "3"})  # a late request without a response
    configs.replace(earlier, REPLACED_AT)
    nodes = [Node(REPLACED_AT), Node(REPLACED_AT - 1), Node(REPLACED_AT, is_paused=True)]

    def after(now_s):
        configs.look(nodes, now_s)
        return [[each.retention_ms for each in configs.on(node, "t")] for node in nodes]

    assert after(0) == [[1, 2, 3]] * 3
    assert after(GRACE_S + 1) == [[2, 3], [1, 2, 3], [1, 2, 3]]


@pytest.mark.parametrize(
    ("decided", "is_possible"),
    [("never", False), ("before", False), ("before its response", True), ("after", True)],
)
async def test_a_change_without_a_response_can_undo_only_one_that_was_decided_before_it(
    decided, is_possible
):
    model = Model(str)
    fact = Fact(model, "the value", 0)
    (decide,) = model.on_decision

    async def lose_response():
        if decided == "before":
            decide("set 1")
        raise TryAgain

    async def respond():
        decide("set 2")
        if decided == "before its response":
            decide("set 1")

    with pytest.raises(TryAgain):
        await fact.change(1, "set 1", lose_response())
    await fact.change(2, "set 2", respond())
    if decided == "after":
        decide("set 1")
    fact.check(2)
    with nullcontext() if is_possible else pytest.raises(Violation, match="2 was acknowledged"):
        fact.check(1)


@pytest.mark.parametrize("decisions", [0, 1, 2])
async def test_a_refused_change_may_have_taken_effect_only_if_it_was_decided_twice(decisions):
    model = Model(str)
    fact = Fact(model, "the value", 0)
    (decide,) = model.on_decision

    async def refuse():
        for _ in range(decisions):
            decide("set 1")
        raise Refused

    with pytest.raises(Refused):
        await fact.change(1, "set 1", refuse())
    decide("set 1")  # an equal request of a later change
    assert fact.possible == ([0, 1] if decisions == 2 else [0])
