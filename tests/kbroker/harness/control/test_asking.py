"""How the hub sends a call to one agent or to several, and what happens if none responds."""

from contextlib import nullcontext

import pytest
import trio

from kbroker.common.failures import Failures
from kbroker.harness.control.agent.agent import Agent
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.link import LinkClosed
from kbroker.harness.control.node import CALL_TIMEOUT_S, Node, ask_all


class Echo:
    """Stands in for an agent, with the real agent's dispatch."""

    handle = Agent.handle
    _noting_events = nullcontext

    def __init__(self, seconds=0):
        self.seconds = seconds
        self._failures = Failures()

    async def compact(self, *, topic):
        await trio.sleep(self.seconds)
        return topic, self.seconds


async def test_a_call_reaches_the_method_of_its_name_with_its_keywords():
    assert await Node(1, Echo().handle).ask(Calls.compact, topic="t") == ("t", 0)


@pytest.mark.parametrize("node", [Node(2), Node(2, Echo().handle, is_frozen=True)])
async def test_a_call_to_a_process_that_is_gone_or_frozen_fails_at_once(node):
    with pytest.raises(LinkClosed, match="node 2 is not running"):
        await node.ask(Calls.compact, topic="t")


async def test_a_call_without_a_response_fails_at_its_time_limit(autojump_clock):
    with pytest.raises(ControlError, match="Node 2 has not finished compact in"):
        await Node(2, Echo(CALL_TIMEOUT_S + 1).handle).ask(Calls.compact, topic="t")
    assert trio.current_time() == CALL_TIMEOUT_S


async def test_a_positional_argument_is_refused_and_not_dropped():
    with pytest.raises(AssertionError, match="keyword-only"):
        await ask_all([Node(1, Echo().handle)], Calls.compact, "t")


async def test_several_agents_are_called_at_once_and_respond_by_node_id(autojump_clock):
    nodes = [Node(4, Echo(3).handle), Node(5, Echo(2).handle)]
    assert await ask_all(nodes, Calls.compact, topic="t") == {4: ("t", 3), 5: ("t", 2)}
    assert trio.current_time() == 3


async def test_the_failure_of_one_agent_is_raised_without_an_exception_group(autojump_clock):
    with pytest.raises(LinkClosed, match="node 5"):
        await ask_all([Node(4, Echo(3).handle), Node(5)], Calls.compact, topic="t")
