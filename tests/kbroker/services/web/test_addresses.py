"""HTTP services that are started by variables, on other addresses, and with a login."""

import argparse
import json
import os
import socket
import subprocess
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial

import pytest
import trio
import trio.testing
from starlette.applications import Starlette
from starlette.responses import Response

from kbroker.cli import serve
from kbroker.cli.shared.options.http_options import with_service_variables
from kbroker.common.inputs import UserError
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.local.cluster.layout import FreePorts
from kbroker.local.secure.registry import restricts_clients
from kbroker.services.registry.decoding import Decoder, Unreachable
from kbroker.services.registry.login import configured_login
from kbroker.services.web.guards import Guarded
from kbroker.services.web.hosts import Hosts, parse_names
from kbroker.services.web.server import WebServer
from kbroker.testing import BrokerFailed, broker, cluster

from .serving import KBROKER, SMALL, Served, fetch, started

SERVICES = ("console", "registry", "control", "metrics")
LOGIN = "app:p@ss:wörd"
SCHEMA = json.dumps({"schema": '"int"'})


def merged(*words, **variables):
    parser = argparse.ArgumentParser()
    serve.add_arguments(parser)
    return with_service_variables(parser.parse_args(words), variables)


def test_true_stands_for_the_default_port_of_each_service():
    found = merged(**{f"KBROKER_{each.upper()}": "True" for each in SERVICES})
    assert [getattr(found, each) for each in SERVICES] == ["8080", "8081", "8089", "9404"]


@pytest.mark.parametrize(
    ("text", "address"), [("false", None), ("", None), (" 81\n", "81"), ("[::]:0", "[::]:0")]
)
def test_a_variable_gives_an_address_or_switches_its_service_off(text, address):
    assert merged(KBROKER_CONSOLE=text).console == address


@pytest.mark.parametrize("text", ["1", "enabled", "tcp://10.0.0.1:80", "70000"])
def test_an_invalid_variable_is_named(text):
    with pytest.raises(UserError, match=f"KBROKER_METRICS={text}: expected true"):
        merged(KBROKER_METRICS=text)


def test_options_win_over_variables():
    found = merged(
        "--console=5", "--allowed-hosts=a", KBROKER_CONSOLE="6", KBROKER_ALLOWED_HOSTS="b"
    )
    assert (found.console, found.allowed_hosts) == ("5", "a")


@pytest.mark.parametrize(
    ("header", "on_loopback", "elsewhere"),
    [
        ("LOCALHOST:1", True, True),
        ("[::1]:1", True, True),
        ("Kafka.Example.org:80", True, True),
        ("a.b.svc.test", True, True),
        ("192.0.2.1:1", False, True),
        ("[2001:db8::1]", False, True),
        ("my_kafka-1:8080", False, True),
        ("other.test", False, False),
        ("xkafka.example.org", False, False),
        ("xsvc.test", False, False),
        ("word.", False, False),
        ("", False, False),
    ],
)
def test_the_accepted_hosts_depend_on_the_address(header, on_loopback, elsewhere):
    names = parse_names("kafka.example.ORG:8080, *.svc.test,")
    assert Hosts(True, names).accepts(header) == on_loopback
    assert Hosts(False, names).accepts(header) == elsewhere


@pytest.mark.parametrize("text", ["*", ".", "http://a.test", "a*.test"])
def test_an_allowed_host_must_be_a_name(text):
    with pytest.raises(UserError, match="cannot be an allowed host"):
        parse_names(text)


@pytest.mark.parametrize(
    ("host", "is_local"), [("", True), ("localhost", True), ("0.0.0.0", False)]
)
def test_a_server_is_on_loopback_by_default_and_has_a_usable_url(host, is_local):
    with closing(WebServer(host, 0)) as server:
        assert server.hosts.is_local == is_local
        assert server.url.startswith("http://127.0.0.1:")


@pytest.mark.parametrize("text", ["secret", ":secret", "user:"])
def test_a_login_needs_a_user_and_a_password(monkeypatch, text):
    monkeypatch.setenv("KBROKER_REGISTRY_LOGIN", text)
    with pytest.raises(UserError, match=r"must be USER:PASSWORD, or none for no login\.$"):
        configured_login()


@pytest.mark.parametrize(("token", "status"), [("wrong", 200), ("right", 503)])
async def test_only_unfinished_requests_with_the_token_count_towards_the_limit(
    monkeypatch, token, status
):
    def scope(token):
        headers = [(b"host", b"localhost"), (b"authorization", f"Bearer {token}".encode())]
        return {"type": "http", "headers": headers}

    async def whole_body():
        return {"type": "http.request"}

    async def send(message):
        sent.append(message)

    monkeypatch.setattr("kbroker.services.web.guards.PENDING_MAX", 3)
    app, sent = Guarded(Response(), "right"), []
    async with trio.open_nursery() as nursery:
        for _ in range(3):
            nursery.start_soon(app, scope(token), trio.sleep_forever, send)
        await trio.testing.wait_all_tasks_blocked()
        await app(scope("right"), whole_body, send)
        nursery.cancel_scope.cancel()
    assert sent[0]["status"] == status


def basic(login):
    return {"Authorization": f"Basic {b64encode(login.encode()).decode()}"}


@pytest.fixture(scope="module")
def found():
    with started(
        "serve",
        "--port=0",
        KBROKER_HTTP_HOST="0.0.0.0",
        KBROKER_ALLOWED_HOSTS="kafka.test",
        KBROKER_REGISTRY_LOGIN=LOGIN,
        **{f"KBROKER_{each.upper()}": "0" for each in SERVICES},
    ) as variables:
        yield variables


@pytest.mark.parametrize("service", ["console", "console's files", "control", "registry"])
def test_on_another_address_hosts_origins_and_credentials_are_checked(found, service):
    console, _, token = found["KBROKER_CONSOLE_URL"].partition("#token=")
    url, path, body, credentials = {
        "console": (console, "/api/about", "{}", f"Bearer {token}"),
        "console's files": (console, "/", None, ""),
        "control": (
            found["KBROKER_CONTROL_URL"],
            "/v1/status",
            "{}",
            f"Bearer {found['KBROKER_CONTROL_TOKEN']}",
        ),
        "registry": (
            found["SCHEMA_REGISTRY_URL"],
            "/subjects",
            None,
            basic(LOGIN)["Authorization"],
        ),
    }[service]

    def status(**headers):
        return fetch(url, path, body, **{"Authorization": credentials, **headers})[0]

    assert status(Host="kafka:1", Origin="http://kafka:1") == 200
    assert status(Host="kafka.test", Origin="https://kafka.test") == 200
    assert status(Host="kafka", Origin="https://kafka") == 403
    assert status(Host="kafka.test", Origin="http://other.test") == 403
    assert status(Host="other.test") == 403
    assert status(Host="kafka", Authorization="") == (401 if credentials else 200)


def test_metrics_on_another_address_accept_any_host(found):
    assert fetch(found["KBROKER_METRICS_URL"], "/ready", Host="other.test")[0] == 200


def test_the_registry_needs_its_login_also_for_decoding(found, monkeypatch):
    url, value = found["SCHEMA_REGISTRY_URL"], b"\0\0\0\0\1*"
    status, text, headers = fetch(url, "/subjects/s/versions", SCHEMA, **basic("app:wrong"))
    assert (status, json.loads(text)["error_code"]) == (401, 401)
    assert headers["WWW-Authenticate"].startswith("Basic ")
    assert fetch(url, "/subjects/s/versions", SCHEMA, **basic(LOGIN))[0] == 200

    monkeypatch.setenv("KBROKER_REGISTRY_LOGIN", LOGIN)
    assert Decoder(url).decode(value).text == "21"
    with pytest.raises(Unreachable, match=f"at {url}: it needs the right USER:PASSWORD"):
        Decoder(url.replace("//", "//app:wrong@")).decode(value)
    monkeypatch.delenv("KBROKER_REGISTRY_LOGIN")
    assert Decoder(url.replace("//", "//app:p%40ss:w%C3%B6rd@")).decode(value).text == "21"


@pytest.mark.parametrize("start", [broker, partial(broker, in_process=True), partial(cluster, 1)])
def test_the_registry_of_a_fixture_needs_the_login_but_its_seed_and_operations_do_not(
    start, monkeypatch, tmp_path
):
    monkeypatch.setenv("KBROKER_REGISTRY_LOGIN", LOGIN)
    lines = [{"subject": "t-value", "type": "AVRO", "schema": '"int"'}, {"topic": "t", "value": 21}]
    (seed := tmp_path / "seed.jsonl").write_text("\n".join(map(json.dumps, lines)))
    with start(registry=True, seed=seed) as kafka:
        logins = ({}, basic("app:wrong"), basic(LOGIN))
        statuses = [fetch(kafka.registry_url, "/subjects", **each)[0] for each in logins]
        assert statuses == [401, 401, 200]
        assert [each.decoded_value for each in kafka.records("t", decode=True)] == [21]


def test_a_fixture_with_an_invalid_login_does_not_start(monkeypatch):
    monkeypatch.setenv("KBROKER_REGISTRY_LOGIN", "app")
    with pytest.raises(BrokerFailed, match="must be USER:PASSWORD"), broker(registry=True):
        pass


def run(*words, program=KBROKER, **variables):
    return subprocess.run(
        [*program, *words],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        env=os.environ | variables,
    )


@pytest.mark.parametrize(
    ("keys", "restricts"),
    [
        ({"listeners": "A://:1", "listener.security.protocol.map": "A:SASL_SSL"}, True),
        ({"listeners": "SSL://:1", "ssl.client.auth": "required"}, True),
        ({"listeners": "SSL://:1"}, False),
    ],
)
def test_logins_and_client_certificates_give_the_registry_a_login_too(keys, restricts):
    assert restricts_clients(keys) is restricts


@pytest.mark.slow
def test_run_and_its_nodes_ignore_the_variables():
    done = run(
        "run", "--nodes=1", "--metrics=0", "true", KBROKER_CONSOLE="x", KBROKER_HTTP_HOST="-"
    )
    assert done.returncode == 0, done.stderr


@pytest.mark.slow
def test_the_services_of_one_node_reach_the_whole_cluster():
    with FreePorts(2) as free, ExitStack() as stack, ThreadPoolExecutor() as threads:
        voters = ",".join(f"{i}@127.0.0.1:{p.controllers}" for i, p in enumerate(free.ports, 1))

        def start(node_id):
            own = free.ports[node_id - 1]
            node = started(
                "serve",
                SMALL,
                KAFKA_NODE_ID=str(node_id),
                KAFKA_CONTROLLER_QUORUM_VOTERS=voters,
                KAFKA_LISTENERS=f"PLAINTEXT://127.0.0.1:{own.clients},CONTROLLER://127.0.0.1:{own.controllers}",
                **{f"KBROKER_{each.upper()}": "0" for each in SERVICES if node_id == 1},
            )
            return stack.enter_context(node)

        first, _ = threads.map(start, (1, 2))
        served = Served(first)
        served.control("create_topics", topics=["t:2"])
        for partition in (0, 1):
            served.control("produce", topic="t", records=["v"], partition=partition)
        assert served.total("messagesin_total", topic="t") == 1
        assert fetch(first["SCHEMA_REGISTRY_URL"], "/subjects/s/versions", SCHEMA)[0] == 200
        url, _, token = first["KBROKER_CONSOLE_URL"].partition("#token=")
        login = {"Authorization": f"Bearer {token}"}
        assert (
            len(json.loads(fetch(url, "/api/records", '{"topic": "t"}', **login)[1])["rows"]) == 2
        )
        status, text, _ = fetch(url, "/api/control.reset", "{}", **login)
        assert (status, "only node 1, and not 2." in text) == (409, True)


async def test_serving_keeps_the_options_with_which_a_socket_was_bound(nursery):
    """On Windows, SO_REUSEADDR lets others take the port, and an exclusive socket refuses it."""
    server = WebServer("127.0.0.1", 0)
    with server._sockets[0].dup() as bound:
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 0)

        await nursery.start(server.serve, Starlette())

        assert not bound.getsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR)


async def test_a_server_that_is_cancelled_while_it_starts_closes_its_sockets():
    server = WebServer("127.0.0.1", 0)
    (bound,) = server._sockets

    with trio.move_on_after(0):
        await server.serve(Starlette())

    assert bound.fileno() == -1
