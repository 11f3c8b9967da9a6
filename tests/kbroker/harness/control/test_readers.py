"""The record of which connections fetch which partitions."""

import sys

from kbroker.broker.requests.services import RequestContext
from kbroker.compat.kit import request_for
from kbroker.harness.control.agent.network import ControlledNetwork
from kbroker.harness.control.agent.readers import Readers
from tests.kbroker.broker.broker_parts import connection, new_services
from tests.sim.simulator.network import MemoryNetwork


async def test_the_fetches_of_a_connection_are_released_when_it_closes():
    readers = Readers(ControlledNetwork(MemoryNetwork()))
    client, request = connection(), request_for.fetch("t", 0)
    ctx = RequestContext(new_services(), client, request.API_KEY, 11, 1, "c")
    references = sys.getrefcount(client)
    readers.heard(request, ctx, {}.get)
    assert sys.getrefcount(client) > references
    client.lost()
    assert sys.getrefcount(client) == references


async def test_beyond_the_limit_the_connection_that_was_silent_longest_is_forgotten(monkeypatch):
    monkeypatch.setattr("kbroker.harness.control.agent.readers.CONNECTIONS_MAX", 2)
    readers = Readers(ControlledNetwork(MemoryNetwork()))
    first, second, third = connection(), connection(), connection()
    services, request = new_services(), request_for.fetch("t", 0)
    for client in (first, second, first, third):
        readers.heard(request, RequestContext(services, client, 1, 11, 1, "c"), {}.get)
    assert readers._readers.keys() == {id(first), id(third)}
