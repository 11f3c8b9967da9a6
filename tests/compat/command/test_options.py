"""Selections, releases, logins and the settings of the broker under test."""

import json
import os
import pty
import subprocess
import sys
from argparse import Namespace
from contextlib import suppress
from pathlib import Path

import pytest

from kbroker.common.releases.release import find_release
from kbroker.compat import apache
from kbroker.compat.brokers import Address
from kbroker.compat.command.excuses import EXCUSED
from kbroker.compat.command.main import _repeating
from kbroker.compat.command.plan import RunPlan
from kbroker.compat.command.redacting import redact
from kbroker.compat.guard import Guard
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.login import Login
from kbroker.compat.raw import Connector
from kbroker.compat.reports.results import Check, Difference, Field, Run
from kbroker.testing import broker as own_broker
from kbroker.testing import cluster
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from tests.kbroker.security.authentication.secured_broker import CA, PASSWORD, jaas

from .running import checks, compat, in_this_process, names_on

CLIENTS = [
    f"clients.admin_{client}/test_{client}_describes_the_cluster"
    for client in ("aiokafka", "kafka_python", "librdkafka")
]
AUTO_CREATING = "clients.positions/test_an_unknown_topic_is_created_by_the_first_record[aiokafka]"
LONG = (
    "behaviour.gone_members/"
    "test_a_pending_member_that_disconnects_delays_a_rebalance_until_its_session_ends"
)
APPEND_TIMES = (
    "behaviour.log_append_time/test_log_append_time_is_returned_to_the_producer_and_stored",
    "clients.positions/test_log_append_time_replaces_the_producers_timestamps",
)
EQUAL = ("equal", "")


def listed(capfd, *words):
    assert in_this_process("--list", *words) == 0
    return [tuple(line.split(maxsplit=1)) for line in capfd.readouterr().out.splitlines()]


@pytest.mark.full
def test_a_run_with_an_area_and_a_check_id_selects_both(capfd):
    found = listed(capfd, "--area", "clients", "--check", "fetch.offsets/Fetch/v12")
    assert {area for area, _ in found} == {"clients", "fetch"}
    assert [name for area, name in found if area == "fetch"] == ["fetch.offsets/Fetch/v12"]
    assert {("clients", name) for name in CLIENTS} <= set(found)
    assert not [name for _, name in found if "java" in name and "clients.positions" in name]


@pytest.mark.parametrize(
    ("areas", "words", "wanted"),
    [([], [], "abc"), (["A"], [], "a"), ([], ["b", "c"], "bc"), (["A"], ["b"], "ab")],
)
def test_a_plan_selects_the_checks_of_its_areas_and_of_its_ids(areas, words, wanted):
    plan = RunPlan(folder=None, release="", areas=areas, words=words)
    assert [one for one in "abc" if plan.wants(Check(f"{one}.x", one.upper()))] == list(wanted)


def test_the_release_chooses_the_recording(capfd):
    found = listed(capfd, "--check", "api_versions.versions/ApiVersions", "--as=4.3")
    assert max(found) == ("protocol", "api_versions.versions/ApiVersions/v4")  # 4.4 has v5


@pytest.mark.full
def test_a_terminal_gets_a_bar_and_a_pipe_gets_lines(broker, tmp_path):
    words = ["--as", apache.chosen().name, *checks("fetch.waiting")]
    assert (
        "checks done, 0 different; waiting for " in compat(tmp_path, broker.bootstrap, *words).err
    )
    ours, theirs = pty.openpty()
    command = [sys.executable, "-m", "kbroker", "compat", "--bootstrap", broker.bootstrap, *words]
    environment = os.environ | {"TERM": "xterm"}
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=theirs, env=environment):
        os.close(theirs)
        shown = b""
        with suppress(OSError), open(ours, "rb", buffering=0) as terminal:  # EIO is its end
            while more := terminal.read(4096):
                shown += more
    assert b"waiting for" in shown
    assert b"checks done" not in shown


def test_raw_connections_the_cleanup_and_all_clients_log_in(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTEST_ADDOPTS", "--nonsense")
    with own_broker(settings={"auto.create.topics.enable": "false"}, secure=True) as kafka:
        password = kafka.client_settings()["sasl.password"]
        text = Path(kafka.secure_dir, "admin.properties").read_text()
        # A relative path starts where the command was given.
        (tmp_path / "ca.pem").write_text(Path(kafka.secure_dir, "ca.pem").read_text())
        (tmp_path / "right").write_text(text.replace(f"{kafka.secure_dir}/", ""))
        # This password is a word of the message, as if the broker had repeated it.
        (tmp_path / "wrong").write_text(text.replace(password, "refuses"))
        words = checks(
            "fetch.waiting", "authentication.without_sasl", AUTO_CREATING, LONG, *CLIENTS
        )
        ended = compat(tmp_path, kafka.bootstrap, "--command-config=right", *words)
        refused = compat(tmp_path, kafka.bootstrap, "--command-config=wrong", *words)
    assert (ended.status, ended.report["left_behind"]) == (0, [])
    assert {ended.outcomes()[name] for name in (*CLIENTS, "fetch.waiting/Fetch/v18")} == {EQUAL}
    assert ended.outcomes()[AUTO_CREATING] == ("not judged", "needs auto.create.topics.enable=true")
    assert ended.outcomes()[LONG] == ("not judged", "needs --long")
    assert password not in json.dumps(ended.report) + ended.out + ended.err
    assert refused.status == 2
    assert "[hidden] the login" in refused.report["ended"]
    assert "refuses" not in json.dumps(refused.report) + refused.out + refused.err


@pytest.mark.full
@pytest.mark.parametrize("mechanism", ["PLAIN", "OAUTHBEARER", None], ids=str)
def test_the_other_mechanisms_and_client_certificates_work(new_broker, tmp_path, mechanism):
    (tmp_path / "ca.pem").write_text(CA.certificate)
    (tmp_path / "key.pem").write_text(CA.issue("CN=both", ["127.0.0.1"]))
    if mechanism is None:
        client = {"ssl.keystore.type": "PEM", "ssl.keystore.location": f"{tmp_path}/key.pem"}
        client |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": f"{tmp_path}/ca.pem"}
        protocol, settings = "SSL", client | {"ssl.client.auth": "required"}
    else:
        options = {"username": "alice", "password": PASSWORD, "user_alice": PASSWORD}
        text = jaas(mechanism, **options, unsecuredLoginStringClaim_sub="alice")
        protocol, client = "SASL_PLAINTEXT", {"sasl.mechanism": mechanism, "sasl.jaas.config": text}
        settings = {
            "sasl.enabled.mechanisms": mechanism,
            f"listener.name.sasl_plaintext.{mechanism.lower()}.sasl.jaas.config": text,
        }
    plain, port = free_ports(2)
    settings["listeners"] = f"PLAINTEXT://127.0.0.1:{plain},{protocol}://127.0.0.1:{port}"
    client["security.protocol"] = protocol
    (tmp_path / "client").write_text("".join(f"{key}={one}\n" for key, one in client.items()))
    with own_broker(settings=settings):
        words = checks("fetch.waiting", "clients.commits", *CLIENTS)
        ended = compat(tmp_path, f"127.0.0.1:{port}", "--command-config=client", *words)
    assert (ended.status, ended.report["left_behind"]) == (0, [])
    assert {ended.outcomes()[name] for name in CLIENTS} == {EQUAL}


def test_a_raw_connection_renews_its_session_only_when_no_response_is_due(tmp_path, monkeypatch):
    with own_broker(settings={"connections.max.reauth.ms": "3600000"}, secure=True) as kafka:
        login = Login(f"{kafka.secure_dir}/admin.properties")
        lifetimes, authenticate = [], login.authenticate

        def with_a_session_that_ends_at_once(raw):
            lifetimes.append(authenticate(raw))
            return -1 if len(lifetimes) == 1 else lifetimes[-1]

        monkeypatch.setattr(login, "authenticate", with_a_session_that_ends_at_once)
        connector = Connector(Guard("-mark-"), login, 120)
        address, request = Address.parse(kafka.bootstrap), ApiVersionsRequest()
        with address.through(connector).connect() as raw:
            first = raw.send(request, 0)
            raw._renew_at = 0
            second = raw.send(request, 0)
            assert (first, second, len(lifetimes)) == (1, 2, 2)
            for correlation_id in (first, second):
                assert not raw.receive(correlation_id, 0, ApiVersionsResponse).error_code
    assert 2900 < lifetimes[0] <= 3600 * 0.85


def test_the_repeating_command_has_the_login_and_the_options_that_add_checks():
    options = Namespace(
        start=None, bootstrap="a:1", command_config="file", disposable=True, long=False, seed=7
    )
    assert " ".join(_repeating(options, find_release("4.3"))) == (
        "kbroker compat --bootstrap a:1 --as 4.3 --seed 7 --command-config file --disposable"
    )


def test_secrets_and_foreign_names_are_taken_out_of_failures():
    failure = "assert 'mine' in {'orders', 'mine2'} with sesame"
    difference = Difference(step="", failure=failure, fields=(Field("", "'mine'", "['orders']"),))
    check = Check("a", "clients", reason="sesame", differences=[difference])
    run = Run(target="", reference="", command=[], checks=[check], ended="no sesame")
    redact(run, ["sesame"], {"orders"})
    assert check.differences[0].failure == "assert 'mine' in {'[foreign]', 'mine2'} with [hidden]"
    assert check.differences[0].fields[0].actual == "['[foreign]']"
    assert "sesame" not in repr(run)


def run_that_says(text):
    """Return a run that has `text` in all its messages."""
    difference = Difference(step="", failure=text, fields=(Field("", text, text),))
    check = Check("a", "clients", reason=text, differences=[difference])
    return Run(target="", reference="", command=[], checks=[check], ended=text)


def test_foreign_names_are_taken_out_of_every_message():
    run = run_that_says("""no 'orders' or "readers" in orders""")
    redact(run, [], {"orders", "readers"})
    assert run == run_that_says("""no '[foreign]' or "[foreign]" in orders""")


def test_secrets_are_taken_out_of_requests_responses_and_every_message():
    def run_with(text):
        run, tree = run_that_says(text), {"configs": [{"value": text}, 1]}
        run.left_behind = [text]
        step = Difference(step="", request=tree, actual=tree, fields=(Field("", tree, tree),))
        run.checks[0].differences.append(step)
        return run

    run = run_with("open sesame, barley")
    redact(run, ["sesame", "barley"], ())
    assert run == run_with("open [hidden], [hidden]")


@pytest.mark.parametrize(
    ("skew_s", "outcome"),
    [
        (30, "equal"),
        pytest.param(-30, "equal", marks=pytest.mark.full),
        pytest.param(300, "different", marks=pytest.mark.full),
    ],
)
def test_a_brokers_clock_may_be_up_to_a_minute_from_ours(
    broker, tmp_path, monkeypatch, skew_s, outcome
):
    # Only the worker, which starts after the broker, gets the other clock.
    shifted = f"time.time_ns = lambda real=time.time_ns: real() + {skew_s} * 10**9"
    (tmp_path / "sitecustomize.py").write_text(f"import time\n{shifted}\n")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    ended = compat(tmp_path, broker.bootstrap, "--at-once=1", *checks(*APPEND_TIMES))
    assert {found for found, _ in ended.outcomes().values()} == {outcome}


def test_a_broker_is_not_blamed_for_its_settings(new_broker, tmp_path):
    settings = {
        "node.id": "7",
        "auto.create.topics.enable": "false",
        "group.initial.rebalance.delay.ms": "300",
        "log.retention.hours": "24",
        "group.consumer.heartbeat.interval.ms": "6000",
    }
    broker = new_broker(settings)
    address = f"localhost:{broker.port}"  # not the address that it advertises
    words = checks("metadata.by_name", "metadata.auto_created", "topics.collisions")
    words += checks("consumer_groups.settings", "groups.protocols")
    ended = compat(tmp_path, address, *words)
    outcomes = ended.outcomes()
    assert outcomes["metadata.by_name/Metadata/v12"] == EQUAL
    assert outcomes["metadata.auto_created/Metadata/v12"] == (
        "not judged",
        "needs auto.create.topics.enable=true",
    )
    assert outcomes["consumer_groups.settings/ConsumerGroupHeartbeat/v1"] == ("not judged", EXCUSED)
    assert (ended.different, names_on(broker)) == ([], set())


def test_a_cluster_is_not_blamed_for_its_other_brokers(tmp_path):
    words = checks("fetch.waiting", "api_versions.destinations", "groups.protocols")
    words += checks("transactions.markers", "topics.more_partitions")
    with cluster(nodes=2) as kafka:
        for address in kafka.bootstrap.split(","):
            outcomes = set(compat(tmp_path, address, *words).outcomes().values())
            assert {one for one in outcomes if not one[1].startswith("needs ")} == {EQUAL}
