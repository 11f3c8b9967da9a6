"""The host's methods, its errors and its limits."""

import os
import socket
import subprocess
import time

import jsonschema
import pytest
from confluent_kafka import Producer

import kbroker
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.harness.control.json_schemas import Schemas
from kbroker.harness.control.operations import OPERATIONS
from kbroker.services.registry.decoding import Decoder
from kbroker.system.processes import SIGKILL, send_signal
from kbroker.testing.host.brokers import BROKERS_MAX, METHODS
from kbroker.testing.host.lines import LINE_MAX, REQUESTS_MAX
from tests.kbroker.testing.host.caller import KBROKER, Caller, HostError
from tests.kit.processes import processes

AUTHORIZED = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}


@pytest.fixture(scope="module")
def host():
    with Caller.start() as caller:
        yield caller


@pytest.fixture
def start(host):
    started = []

    def start(**options):
        started.append(host.ask("start", **options))
        return started[-1]

    yield start
    for each in started:
        host.send("stop", broker=each["broker"])
        host.receive()


def check_shape(value, kind):
    """Fail unless the value has exactly the fields that the libraries are generated from."""
    schemas = Schemas()
    schema = {"maxProperties": 0} if kind is None else schemas.of(kind)
    named = {
        name: each | {"additionalProperties": False} if "properties" in each else each
        for name, each in schemas.named.items()
    }
    jsonschema.validate(value, schema | {"components": {"schemas": named}})


def connect(bootstrap):
    host, port = bootstrap.rsplit(":", 1)
    socket.create_connection((host, int(port))).close()


def test_the_first_line_has_the_protocol_and_the_version(host):
    assert host.hello == {"protocol": 1, "version": kbroker.__version__}


def test_an_unknown_protocol_is_refused_with_advice():
    done = subprocess.run([*KBROKER, "host", "--protocol", "2"], capture_output=True, text=True)
    assert (done.returncode, done.stdout) == (1, "")
    assert "speaks protocol 1, not 2" in done.stderr


def test_each_start_gives_a_fresh_broker_and_stop_ends_only_that_one(host, start):
    first, second = start(topics=["orders:3"]), start(topics=["orders:3"])
    check_shape(first, METHODS["start"].result)
    assert first["nodes"] == [{"id": 1, "bootstrap": first["bootstrap"]}]
    assert (first["login"], first["registry_url"]) == (None, None)
    host.call(first["broker"], "produce", topic="orders", records=["a"], partition=2)
    assert host.call(second["broker"], "records", topic="orders") == {"records": []}

    assert host.ask("stop", broker=first["broker"]) == {"text": ""}

    with pytest.raises(HostError, match=r"InvalidArgument: Broker \d+ is not running"):
        host.call(first["broker"], "status")
    with pytest.raises(HostError, match="is not running"):
        host.ask("stop", broker=first["broker"])
    connect(second["bootstrap"])


def test_bytes_that_are_not_utf8_travel_as_base64(host, start):
    broker = start()["broker"]
    record = {"key": "ë", "value": {"base64": "/wA="}, "headers": [["h", None]]}
    host.call(broker, "produce", topic="t", records=[record])
    (found,) = host.call(broker, "records", topic="t")["records"]
    assert found.items() >= record.items()


def test_settings_release_and_seed_take_effect(host, start, tmp_path):
    seed = tmp_path / "seed.jsonl"
    seed.write_text('{"topic": "prices", "value": "2.50"}\n')
    settings = {"num.partitions": "4", "log.segment.bytes": "200"}  # 4.x needs 1 MiB
    broker = start(settings=settings, release="3.9", seed=str(seed))["broker"]
    assert len(host.call(broker, "records", topic="prices")["records"]) == 1
    host.call(broker, "wait/topic", topic="prices", partitions=4, timeout=1)
    with pytest.raises(HostError, match=r"BrokerFailed: .*kbroker\.release"):
        start(release="1.0")


def test_a_chosen_port_is_used_and_is_free_again_after_the_stop(host):
    (port,) = free_ports(1)
    with (
        socket.create_server(("127.0.0.1", port)),
        pytest.raises(HostError, match="BrokerFailed: The broker cannot start"),
    ):
        host.ask("start", port=port)
    for _ in range(2):
        started = host.ask("start", port=port)
        assert started["bootstrap"] == f"127.0.0.1:{port}"
        host.ask("stop", broker=started["broker"])


def test_a_secure_cluster_has_logins_node_addresses_and_a_registry(host, start):
    started = start(nodes=3, secure=True, registry=True, topics=["orders"])
    check_shape(started, METHODS["start"].result)
    assert [each["id"] for each in started["nodes"]] == [1, 2, 3]
    assert ",".join(each["bootstrap"] for each in started["nodes"]) == started["bootstrap"]
    login, settings = started["login"], started["client_settings"]
    assert settings["alice"]["librdkafka"].items() >= {
        ("ssl.ca.location", login["ca_file"]),
        ("sasl.mechanism", login["mechanism"]),
        ("sasl.password", login["passwords"]["alice"]),
    }
    producer = Producer(settings["admin"]["librdkafka"])
    producer.produce("orders", b"a")
    producer.flush(TIMEOUT_S)
    assert len(host.call(started["broker"], "records", topic="orders")["records"]) == 1
    assert Decoder(started["registry_url"]).request("GET", "/subjects") == (200, [])
    assert f"//{settings['bob']['java']['basic.auth.user.info']}@" in started["registry_url"]


def test_each_result_has_the_shape_that_the_description_gives(host, start):
    started = start(nodes=3, topics=["t:1"], settings=AUTHORIZED)
    joined = subprocess.Popen(
        [*KBROKER, "consume", "t", "--group", "g", "--bootstrap", started["bootstrap"]],
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    calls = [
        ("wait.group", {"group": "g", "members": 1, "timeout": TIMEOUT_S}),
        ("create_topics", {"topics": ["t:2"]}),
        ("produce", {"topic": "t", "records": [{"value": "v", "headers": {"h": "1"}}]}),
        ("records", {"topic": "t"}),
        ("requests", {"last": 3}),
        ("groups", {}),
        ("evict", {"group": "g"}),
        ("occupy_group", {"group": "g"}),
        ("evict", {"group": "g"}),
        ("extend_sessions", {"seconds": 1}),
        ("configs.get", {"topic": "t"}),
        ("acls.add", {"principal": "alice", "operations": ["read"], "topic": "t"}),
        ("acls.list", {}),
        ("acls.remove", {"principal": "alice"}),
        ("users.list", {}),
        ("quotas.set", {"user": "alice", "quotas": {"producer_byte_rate": 1e6}}),
        ("quotas.list", {}),
        ("wait.leader", {"topic": "t"}),
        ("move_leader", {"topic": "t"}),
        ("move_coordinator", {"group": "g"}),
        ("reassign", {"topic": "t", "partition": 0, "replicas": [1, 2]}),
        ("elect_leaders", {}),
        ("expire.records", {"topic": "t"}),
        ("expire.producers", {"topic": "t"}),
        ("expire.transactions", {}),
        ("expire.transactional_ids", {}),
        ("expire.rebalance", {"group": "g"}),
        ("expire.locks", {"group": "g"}),
        ("expire.offsets", {}),
        ("expire.connections", {}),
        ("expire.fetch_sessions", {}),
        ("change_address", {"node": 3}),
        ("change_release", {"release": "4.4"}),
        ("features.get", {}),
        ("features.upgrade", {}),
        ("clock.advance", {"seconds": 1}),
        ("snapshot", {}),
        ("status", {}),
        ("faults.add", {"api": "EndTxn", "delay": 0.5, "count": 1}),
        ("faults.get", {"rule": 1}),
        ("faults.fill_disk", {"node": 3}),
        ("faults.refuse_connections", {"node": 3}),
        ("faults.isolate", {"node": 3}),
        ("faults.list", {}),
    ]
    with joined:
        try:
            for name, arguments in calls:
                result = host.call(started["broker"], name.replace(".", "/"), **arguments)
                check_shape(result, OPERATIONS[name].result)
        finally:
            joined.kill()
    typed = {name for name, each in OPERATIONS.items() if each.result}
    of_secure = {"faults.refuse_logins", "faults.untrusted_certificate"}  # as other rules are
    assert typed - {"chaos", "findings"} - of_secure <= dict(calls).keys()  # later tests have those


def test_a_wait_does_not_hold_up_later_requests(host, start):
    broker = start()["broker"]
    waiting = host.send("call", broker=broker, operation="wait/topic", arguments={"topic": "t"})
    host.call(broker, "status")
    host.send("call", broker=broker, operation="create_topics", arguments={"topics": ["t"]})
    assert {"id": waiting, "result": {}} in [host.receive(), host.receive()]


def test_errors_of_operations_keep_their_kind(host, start):
    broker = start()["broker"]
    with pytest.raises(HostError, match="WaitTimeout: "):
        host.call(broker, "wait/topic", topic="t", timeout=0.01)
    with pytest.raises(HostError, match=r"InvalidArgument: .*NOT_COORDINATOR"):
        host.call(broker, "faults/add", error="NOT_COORDINATER")
    with pytest.raises(HostError, match="ControlError: "):
        host.call(broker, "records", topic="missing")
    with pytest.raises(HostError, match="InvalidArgument: Unknown operation"):
        host.call(broker, "freeze", node=1)


def test_a_broker_has_no_report_if_the_failed_test_has_used_only_another(host, start):
    idle, used = (start(topics=["t"], settings={"zookeeper.connect": "z:1"}) for _ in range(2))
    failed = {"failed_test": "test_it", "began_ms": int(time.time() * 1000)}
    host.call(used["broker"], "records", topic="t")
    assert host.ask("report", broker=idle["broker"], **failed) == {"text": ""}
    assert "t: 0 records" in host.ask("report", broker=used["broker"], **failed)["text"]


def test_the_report_has_the_errors_and_the_log_of_only_its_broker(host, start):
    quiet = start(topics=["q"])
    started = start(topics=["t"], settings={"zookeeper.connect": "z:1"})
    host.call(started["broker"], "faults/add", api="Produce", error="INVALID_RECORD")
    command = [*KBROKER, "produce", "t", "--bootstrap", started["bootstrap"]]
    assert subprocess.run(command, input=b"a\n", capture_output=True).returncode == 1

    assert host.ask("report", broker=quiet["broker"]) == {"text": ""}
    assert "q: 0 records" in host.ask("report", broker=quiet["broker"], failed_test="")["text"]
    text = host.ask("report", broker=started["broker"])["text"]
    assert text.startswith(f"Kafka at {started['bootstrap']}\nLast errors:\n  1 x Produce t")
    assert "zookeeper.connect" in text.partition("\nLog:\n")[2]

    host.call(started["broker"], "faults/clear")
    host.call(started["broker"], "configs/set", topic="t", configs={"cleanup.policy": "compact"})
    # Not `kbroker produce`, which would refuse the record before the broker sees it.
    producer = Producer({"bootstrap.servers": started["bootstrap"]})
    producer.produce("t", b"no key")
    assert producer.flush(TIMEOUT_S) == 0
    failed = {"broker": started["broker"], "failed_test": "test_it"}
    assert "without a key" in host.ask("report", **failed)["text"].partition("\nLog:\n")[2]
    later = host.ask("report", **failed, began_ms=int(time.time() * 1000) + 1)["text"]
    assert "INVALID_RECORD" not in later
    assert "zookeeper.connect" in later


@pytest.mark.slow
def test_a_report_leaves_the_later_log_of_another_broker_to_that_broker(host, start):
    quiet, started = start(), start(topics=["t:1"])
    host.call(started["broker"], "faults/fill_disk")
    with pytest.raises(HostError):
        host.call(started["broker"], "produce", topic="t", records=["a"])

    assert host.ask("report", broker=quiet["broker"]) == {"text": ""}
    assert "\nLog:\n" in host.ask("report", broker=started["broker"])["text"]


def test_the_log_of_an_unused_spare_is_not_in_the_report_of_the_next_broker(host, start):
    noisy = start(settings={"zookeeper.connect": "z:1"})
    host.call(noisy["broker"], "snapshot")  # meanwhile the spare starts, and logs its warning
    assert host.ask("report", broker=start()["broker"]) == {"text": ""}


def store_twice(host, started):
    host.call(started["broker"], "faults/add", api="Produce", disconnect="after", count=1)
    producer = Producer({"bootstrap.servers": started["bootstrap"], "log_level": 0})
    producer.produce("t", b"a")
    assert producer.flush(TIMEOUT_S) == 0


def test_with_check_a_clients_mistake_fails_the_stop_of_only_its_broker(host):
    clean, started = (host.ask("start", topics=["t:1"], check=True) for _ in range(2))
    store_twice(host, started)
    findings = host.call(started["broker"], "findings")
    check_shape(findings, OPERATIONS["findings"].result)
    assert "had nothing to check" in host.ask("stop", broker=clean["broker"])["text"]
    with pytest.raises(HostError, match=r"(?s)CheckFailed: .*stored-twice"):
        host.ask("stop", broker=started["broker"])
    with pytest.raises(HostError, match="is not running"):
        host.call(started["broker"], "status")


def test_an_allowed_mistake_does_not_fail_the_stop(host):
    started = host.ask("start", topics=["t:1"], check=True, allow=["stored-twice"])
    store_twice(host, started)
    assert "stored-twice" not in host.ask("stop", broker=started["broker"])["text"]


def test_the_report_has_the_findings_and_the_seed_of_chaos(host, start):
    started = start(topics=["t:1"], check=True, chaos=4711)
    store_twice(host, started)
    check_shape(host.call(started["broker"], "chaos"), OPERATIONS["chaos"].result)
    text = host.ask("report", broker=started["broker"])["text"]
    assert "stored-twice" in text
    assert "4711" in text


def test_a_report_does_not_use_up_the_findings_that_fail_the_stop(host, tmp_path):
    where = {"environment": os.environ | {"KBROKER_TEST_KEEP_DIR": "."}, "directory": str(tmp_path)}
    started = host.ask("start", topics=["t:1"], check=True, **where)
    store_twice(host, started)
    for _ in range(2):
        assert "stored-twice" in host.ask("report", broker=started["broker"])["text"]
    with pytest.raises(HostError, match=r"(?s)CheckFailed: .*stored-twice.*The data is kept"):
        host.ask("stop", broker=started["broker"])
    assert len(list(tmp_path.iterdir())) == 1


@pytest.mark.slow
def test_variables_set_defaults_for_a_run_and_a_test_can_override_them():
    variables = {"CHECK": "true", "CHECK_ALLOW": "stored-twice", "CHAOS": "4711", "RELEASE": "1.0"}
    environment = os.environ | {f"KBROKER_TEST_{key}": value for key, value in variables.items()}
    with Caller.start(env=environment) as host:
        with pytest.raises(HostError, match=r"BrokerFailed: .*_RELEASE: .*kbroker\.release"):
            host.ask("start")
        started = host.ask("start", topics=["t:1"], release="4.3")
        assert started["is_checked"]
        store_twice(host, started)
        assert host.call(started["broker"], "findings")["allowed"]
        assert "4711" in host.ask("report", broker=started["broker"])["text"]

        exempt = host.ask("start", release="4.3", chaos=815, settings={"kbroker.check": "false"})
        assert not exempt["is_checked"]
        assert "815" in host.ask("report", broker=exempt["broker"])["text"]


def test_stop_fails_if_the_broker_has_crashed(host, tmp_path):
    pid_file = tmp_path / "pid"
    broker = host.ask("start", settings={"kbroker.pid.file": str(pid_file)})["broker"]
    pid = int(pid_file.read_text("utf-8"))
    send_signal(pid, SIGKILL)
    until(lambda: all(each.pid != pid for each in processes()))
    with pytest.raises(HostError, match=r"BrokerFailed: .*SIGKILL"):
        host.ask("stop", broker=broker)


@pytest.mark.parametrize(
    ("line", "request_id", "words"),
    [
        (b'{"id": 7, "method": ', 7, "not JSON"),
        (b"\xff", None, "not JSON"),
        (b"[" * 100_000, None, "not JSON"),
        (b"[1]", None, "must be an object"),
        (b'{"id": "7", "method": "start"}', None, "whole number"),
        (b'{"id": 7, "method": "strat"}', 7, "start"),
        (b'{"id": 7, "method": []}', 7, "Unknown method"),
        (b'{"id": 7, "method": "start", "params": []}', 7, "params must be an object"),
        (b'{"id": 7, "method": "start", "params": {"topic": []}}', 7, "topics"),
        (b'{"id": 7, "method": "start", "params": {"nodes": 0}}', 7, "at least 1"),
        (b'{"id": 7, "method": "call", "params": {"broker": 1}}', 7, "operation is missing"),
        (b'{"id": 7, "x": "' + b"x" * (2 * LINE_MAX) + b'"}', 7, "larger than 16 MiB"),
    ],
    ids=lambda value: str(value[:40] if isinstance(value, bytes) else value)[:40],
)
def test_a_wrong_request_gets_one_error_and_the_host_goes_on(host, line, request_id, words):
    host.write(b"\n" + line)
    response = host.receive()
    assert (response["id"], response["error"]["kind"]) == (request_id, "InvalidArgument")
    assert words in response["error"]["message"]
    with pytest.raises(HostError, match="is not running"):
        host.ask("report", broker=0)


def test_requests_beyond_the_limit_are_refused_but_a_stop_ends_the_waits(host):
    # One broker would refuse so many connections, and those requests would end at once.
    brokers = [host.ask("start")["broker"] for _ in range(4)]
    for broker in brokers:
        host.call(broker, "faults/add", api="EndTxn", delay=1)
    wait = {"operation": "wait/hits", "arguments": {"rule": 1, "timeout": 60}}
    for number in range(REQUESTS_MAX):
        host.send("call", broker=brokers[number % len(brokers)], **wait)
    with pytest.raises(HostError, match="requests are in progress already"):
        host.call(brokers[0], "status")

    stops = {host.send("stop", broker=broker) for broker in brokers}

    responses = [host.receive() for _ in range(REQUESTS_MAX + len(stops))]
    assert {each["id"] for each in responses if "result" in each} == stops
    assert all(each["error"]["kind"] != "InternalError" for each in responses if "error" in each)


@pytest.mark.slow
def test_failed_starts_do_not_count_against_the_limit_of_brokers(host, start):
    for _ in range(BROKERS_MAX + 1):
        with pytest.raises(HostError, match="BrokerFailed"):
            start(settings={"num.partitions": "many"})
    connect(start()["bootstrap"])
