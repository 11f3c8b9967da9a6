"""Many HTTP clients at once are served, and harm neither each other nor Kafka's clients."""

import json
import socket
from collections import Counter
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest
import trio
import trio.testing
from confluent_kafka import Producer
from starlette.responses import Response

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.services.web.guards import REQUESTS_MAX, Guarded
from tests.kit.signals import needs_posix

from .odd_requests import SERVE, TOKEN, TOKENS
from .serving import Served, fetch, started

REGISTRY, CONTROL = "SCHEMA_REGISTRY_URL", "KBROKER_CONTROL_URL"
HEADERS = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
needs_ulimit = needs_posix("ulimit")


@pytest.fixture(scope="module")
def limited():
    with started(*SERVE, open_files=256, **TOKENS) as variables:
        yield variables


@pytest.fixture(scope="module")
def usual():
    with started(*SERVE, open_files=1024, **TOKENS) as variables:
        yield variables


@pytest.fixture
def connect():
    """Yield a function that opens connections to a URL, which stay open until the test ends."""

    def open_all(url, count):
        for _ in range(count):
            connection = HTTPConnection(urlsplit(url).netloc, timeout=TIMEOUT_S)
            stack.enter_context(closing(connection)).connect()
            yield connection

    with ExitStack() as stack:
        yield lambda url, count: list(open_all(url, count))


def post(connections, path, **fields):
    for each in connections:
        each.request("POST", path, json.dumps(fields), HEADERS)


def statuses(connections):
    return Counter(each.getresponse().status for each in connections)


def produce(variables, topic):
    errors, producer = [], Producer(Served(variables).config)
    producer.produce(topic, b"value", on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_S)
    assert errors == [None]


@needs_ulimit
@pytest.mark.parametrize(("server", "count"), [("limited", 60), ("usual", 252)])
def test_idle_connections_stay_open_while_a_producer_writes(request, connect, server, count):
    variables = request.getfixturevalue(server)
    idle = connect(variables[REGISTRY], count)
    assert fetch(variables[REGISTRY], "/subjects")[0] == 200

    produce(variables, "beside-idle")

    for each in idle:
        each.request("GET", "/subjects")
    assert statuses(idle) == {200: count}


@pytest.mark.slow
@needs_ulimit
@pytest.mark.parametrize(("kafka_count", "http_count"), [(0, 240), (110, 100)])
def test_connections_beyond_the_quota_leave_descriptors_and_replace_idle_ones(
    limited, connect, kafka_count, http_count
):
    connect(f"//{limited['KAFKA_BOOTSTRAP_SERVERS']}", kafka_count)
    produce(limited, "accepted")  # so the broker has accepted those before it
    oldest, *_ = connect(limited[REGISTRY], http_count)

    assert fetch(limited[REGISTRY], "/subjects")[0] == 200
    assert fetch(limited["KBROKER_METRICS_URL"], "/health")[0] == 200
    produce(limited, f"beside-{http_count}")
    assert oldest.sock.recv(1) == b""


@pytest.mark.slow
@needs_ulimit
def test_500_registrations_at_once_all_succeed(usual, connect):
    connections = connect(usual[REGISTRY], 500)

    for number, each in enumerate(connections):
        post([each], f"/subjects/s{number}/versions", schema='"int"')

    assert statuses(connections) == {200: 500}


@pytest.mark.slow
@needs_ulimit
@pytest.mark.parametrize(("server", "expected"), [("usual", {200}), ("limited", {200, 503})])
def test_waits_do_not_block_a_call_that_they_depend_on(request, connect, server, expected):
    variables = request.getfixturevalue(server)
    fault = json.dumps({"api": "Produce", "topic": "awaited", "delay": 0.001})
    rule = json.loads(fetch(variables[CONTROL], "/v1/faults/add", fault, **HEADERS)[1])["id"]
    waits = connect(variables[CONTROL], REQUESTS_MAX + 20)
    post(waits, "/v1/wait/hits", rule=rule, timeout=2 * TIMEOUT_S)

    Served(variables | TOKENS).control("create_topics", topics=["awaited"])
    produce(variables, "awaited")

    assert set(statuses(waits)) == expected


@pytest.mark.parametrize(
    ("body", "expected"), [(b"", {200: 2000}), (bytes(4), {200: 256, 503: 1744})], ids=["0", "4"]
)
async def test_requests_wait_for_their_turn_while_their_bodies_fit(body, expected):
    async def app(*call):
        await gate.wait()
        await Response()(*call)

    async def receive():
        return {"type": "http.request", "body": body}

    async def send(message):
        if "status" in message:
            sent[message["status"]] += 1

    guarded = Guarded(app, None, hosts=None, body_bytes_max=8)
    for _ in range(2):  # the first round must give everything back
        gate, sent = trio.Event(), Counter()
        async with trio.open_nursery() as nursery:
            for _ in range(2000):
                nursery.start_soon(guarded, {"type": "http", "headers": []}, receive, send)
            await trio.testing.wait_all_tasks_blocked()
            assert gate.statistics().tasks_waiting == REQUESTS_MAX
            gate.set()
        assert sent == expected


@needs_ulimit
def test_waits_whose_clients_have_left_do_not_lock_out_a_new_wait(usual, connect):
    fault = json.dumps({"api": "Produce", "topic": "unused", "delay": 0.001})
    rule = json.loads(fetch(usual[CONTROL], "/v1/faults/add", fault, **HEADERS)[1])["id"]
    abandoned = connect(usual[CONTROL], REQUESTS_MAX)
    post(abandoned, "/v1/wait/hits", rule=rule, timeout=3600)
    for each in abandoned:
        each.close()
    Served(usual | TOKENS).control("create_topics", topics=["unused"])  # so those have begun

    (new,) = connect(usual[CONTROL], 1)
    post([new], "/v1/wait/hits", rule=rule, timeout=0.1)
    assert statuses([new]) == {504: 1}

    (half_closed,) = connect(usual[CONTROL], 1)
    post([half_closed], "/v1/wait/hits", rule=rule, timeout=0.1)
    half_closed.sock.shutdown(socket.SHUT_WR)
    assert statuses([half_closed]) == {504: 1}
