"""Tests what a comparison with Kafka 4.4's tools cannot: the install, waiting, logins, and 3.x."""

import os
import re
import signal
import subprocess
from datetime import UTC, datetime, timedelta

import pytest

from kbroker import testing
from kbroker.compat.brokers import Kbroker
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.config.files.properties import properties_text
from tests.kit.signals import signal_until_it_ends

from .running import install, run_script

NAMES = (
    "kafka-acls",
    "kafka-broker-api-versions",
    "kafka-cluster",
    "kafka-configs",
    "kafka-console-consumer",
    "kafka-console-producer",
    "kafka-consumer-groups",
    "kafka-delete-records",
    "kafka-get-offsets",
    "kafka-metadata-quorum",
    "kafka-storage",
    "kafka-topics",
)
ACTIONS = {
    "kafka-cluster": "cluster-id",
    "kafka-metadata-quorum": "describe",
    "kafka-storage": "format",
}


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    return install(tmp_path_factory.mktemp("root"))


@pytest.fixture(scope="module")
def running():
    with testing.broker() as started:
        yield started


@pytest.fixture
def nowhere():
    return f"127.0.0.1:{free_ports(1)[0]}"


def run(line, bootstrap=None, stdin=""):
    connection = () if bootstrap is None else ("--bootstrap-server", bootstrap)
    return run_script(*line.split(), *connection, stdin=stdin)


def start(root, line, bootstrap):
    name, *words = line.split()
    command = [root / "usr/bin" / name, *words, "--bootstrap-server", bootstrap]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def test_every_script_is_installed_at_the_paths_of_the_usual_images(root):
    forms = ("usr/bin/{}", "usr/bin/{}.sh", "opt/kafka/bin/{}.sh", "opt/bitnami/kafka/bin/{}.sh")
    paths = [form.format(name) for form in forms for name in NAMES]
    for path in (*paths, "usr/bin/cub", "usr/local/bin/cub"):
        assert os.access(root / path, os.X_OK), path
        assert not os.readlink(root / path).startswith("/")
    version = subprocess.check_output([root / "opt/kafka/bin/kafka-topics.sh", "--version"])
    assert version == b"4.4.0\n"


@pytest.mark.parametrize("name", NAMES)
def test_help_lists_the_options(name):
    action = ACTIONS.get(name, "")
    result = run(f"{name} {action} --help")
    assert result.status == (0 if action else 1)
    assert "config" in (result.stdout if action else result.stderr)


@pytest.mark.parametrize(
    ("line", "named"),
    [
        ("kafka-topics --list --frobnicate", "frobnicate is not a recognized option"),
        ("kafka-topics --alter --delete-config x", "--delete-config is not supported"),
        ("kafka-configs --bootstrap-controller h:1", "--bootstrap-controller is not supported"),
        ("kafka-acls --authorizer-properties a=b", "--authorizer-properties is not supported"),
        ("kafka-consumer-groups --validate-regex a", "--validate-regex is not supported"),
        ("kafka-console-producer --line-reader a.B", "--line-reader is not supported"),
        ("kafka-console-producer --retry-backoff-ms 1", "--retry-backoff-ms is not supported"),
        ("kafka-console-consumer --topic t --formatter a.B", "--formatter a.B is not supported"),
        ("kafka-console-consumer --topic t --key-deserializer a.B", "a.B is not supported"),
        ("kafka-console-consumer --include (", "--include ("),
        ("kafka-storage version-mapping", "version-mapping is not supported"),
        ("kafka-cluster unregister --c x --i", "requires an argument"),
        ("kafka-metadata-quorum add-controller", "add-controller is not supported"),
        ("kafka-get-offsets --time -6", "--time -6 is not supported"),
        ("kafka-get-offsets --time earliest-pending-upload", "upload is not supported"),
        ("kafka-server-stop --node-id=1", "has no options"),
        ("cub listeners", "listeners is not supported"),
    ],
)
def test_an_unsupported_option_is_an_error_that_names_it(line, named, nowhere):
    name, *words = line.split()
    connection = () if name == "kafka-cluster" else ("--bootstrap-server", nowhere)
    result = run_script(name, *words, *connection)
    assert (result.status, result.stdout) == (1, "")
    assert named in result.stderr


def test_the_options_of_kafka_3_work_and_add_nothing_to_the_output(running, tmp_path):
    path = tmp_path / "client.properties"
    path.write_text("fetch.min.bytes=5\nssl.endpoint.identification.algorithm=\n")
    produced = run(
        f"kafka-console-producer --broker-list {running.bootstrap} --topic old "
        f"--producer.config {path} --property parse.key=true --timeout 5",
        stdin="k\tv\n",
    )
    assert produced == (0, "", "These settings have no effect here: fetch.min.bytes.\n")
    consumed = run(
        f"kafka-console-consumer --whitelist ol. --consumer.config {path} --from-beginning "
        "--formatter kafka.tools.DefaultMessageFormatter --property print.key=true "
        "--max-messages=1",
        running.bootstrap,
    )
    assert consumed[:2] == (0, "k\tv\n")
    assert consumed.stderr.endswith("Processed a total of 1 messages\n")


def test_deleting_records_of_an_unknown_topic_is_reported_at_once(running, tmp_path):
    path = tmp_path / "offsets"
    path.write_text('{"partitions": [{"topic": "nowhere", "partition": 0, "offset": 1}]}')
    result = run(f"kafka-delete-records --offset-json-file {path}", running.bootstrap)
    assert "nowhere-0\terror: org.apache.kafka.common.errors.UnknownTopicOr" in result.stdout


def test_deleting_records_of_a_partition_past_the_last_is_reported_at_once(running, tmp_path):
    run("kafka-topics --create --topic narrow", running.bootstrap)
    path = tmp_path / "offsets"
    path.write_text('{"partitions": [{"topic": "narrow", "partition": 1, "offset": 0}]}')
    result = run(f"kafka-delete-records --offset-json-file {path}", running.bootstrap)
    assert "narrow-1\terror: org.apache.kafka.common.errors.UnknownTopicOr" in result.stdout


@pytest.mark.parametrize("choice", ["--topic-partitions pair:1,", "--topic pair --partitions 1,"])
def test_get_offsets_accepts_a_last_comma_and_names_the_options_that_it_ignores(running, choice):
    run("kafka-topics --create --if-not-exists --topic pair --partitions 2", running.bootstrap)
    result = run(f"kafka-get-offsets {choice} --offsets 1 --max-wait-ms 1", running.bootstrap)
    assert (result.status, result.stdout) == (0, "pair:1:0\n")
    assert {"--offsets", "--max-wait-ms"} <= {*re.findall(r"--[\w-]+", result.stderr)}


def test_a_record_that_is_too_large_fits_when_the_producer_compresses_it(running):
    run("kafka-topics --create --topic z --config max.message.bytes=500", running.bootstrap)
    for option, status in (("", 1), ("--compression-codec", 0), ("--compression-codec zstd", 0)):
        line = f"kafka-console-producer --topic z --sync {option}"
        assert run(line, running.bootstrap, "a" * 999).status == status


def test_a_producer_whose_lines_are_refused_says_how_many_and_fails(running):
    run("kafka-topics --create --topic keyed --config cleanup.policy=compact", running.bootstrap)
    result = run("kafka-console-producer --topic keyed", running.bootstrap, "no key\n" * 10)
    assert result.status == 1
    assert "up to 10 records" in result.stderr


def test_a_producer_sends_bytes_that_are_not_utf8_unchanged(root, running):
    command = [root / "usr/bin/kafka-console-producer", "--bootstrap-server", running.bootstrap]
    command += ["--topic", "latin"]
    subprocess.run(command, input=b"m\xfcller\n", check=True, timeout=TIMEOUT_S)
    assert [each.value for each in running.records("latin")] == [b"m\xfcller"]
    command += ["--property", "parse.headers=true"]
    done = subprocess.run(command, input=b"\xfc:1\tv\n", capture_output=True, timeout=TIMEOUT_S)
    assert (done.returncode, b"header key on line number 1" in done.stderr) == (1, True)


@pytest.mark.parametrize("action", ["--describe", "--delete"])
def test_describing_or_deleting_a_group_that_does_not_exist_is_no_failure(running, action):
    result = run(f"kafka-consumer-groups {action} --group absent", running.bootstrap)
    assert (result.status, "GroupIdNotFoundException" in result.stdout) == (0, True)


def test_deleting_offsets_in_a_missing_topic_says_if_the_group_is_missing_too(running):
    line = "kafka-consumer-groups --delete-offsets --topic gone --group "
    result = run(f"{line} none", running.bootstrap)
    assert (result.status, result.stdout.split("\n")[1]) == (
        0,
        "Error: The group id does not exist.",
    )
    running.produce("kept", [b"a"])
    reset = "kafka-consumer-groups --reset-offsets --group kept --topic kept --to-latest --execute"
    assert run(reset, running.bootstrap).status == 0
    result = run(f"{line} kept", running.bootstrap)
    assert (result.status, "group id" in result.stdout) == (1, False)


def test_a_consumer_that_the_broker_refuses_fails(running):
    result = run("kafka-console-consumer --topic in/valid", running.bootstrap)
    assert (result.status, "terminating consumer process" in result.stderr) == (1, True)


@pytest.mark.slow
def test_listings_that_lack_a_partition_show_the_rest_and_fail():
    with testing.cluster(nodes=3, settings={"offsets.topic.replication.factor": "1"}) as kafka:
        at = kafka.nodes[0].bootstrap
        run("kafka-topics --create --topic lost --replica-assignment 3,1", at)
        run("kafka-topics --create --topic __consumer_offsets --replica-assignment 3", at)
        kafka.stop(3)
        until(lambda: "none" in run("kafka-topics --describe --topic lost", at).stdout)
        assert run("kafka-get-offsets --topic lost", at)[:2] == (1, "lost:1:0\n")
        assert run("kafka-get-offsets --topic lost --partitions 1", at)[:2] == (0, "lost:1:0\n")
        for words in ("--list", "--delete --all-groups"):
            result = run(f"kafka-consumer-groups {words}", at)
            assert (result.status, "Groups may be missing" in result.stdout) == (1, True)


def test_a_health_check_waits_for_a_broker_that_starts_later(root, nowhere):
    with start(root, "kafka-topics --list", nowhere) as check:
        assert "Trying again" in check.stderr.readline()
        with testing.broker(port=int(nowhere.rpartition(":")[2]), topics=["late"]):
            check.communicate(timeout=TIMEOUT_S)
    assert check.returncode == 0


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("kafka-topics --list", "Timed out waiting for a node assignment"),
        ("kafka-broker-api-versions", "Connection refused"),
        ("kafka-consumer-groups --list --timeout 1000", "Error: Executing"),
        ("kafka-console-consumer --topic t --timeout-ms 1000", "No record arrived"),
        ("kafka-console-producer --topic t --max-block-ms 1000", "Error when sending"),
    ],
)
def test_without_a_broker_a_script_says_what_failed(line, said, nowhere, tmp_path):
    # A shorter timeout can pass on a busy machine before the first connection is refused.
    (tmp_path / "short").write_text("default.api.timeout.ms=1000\n")
    result = run(f"{line} --command-config {tmp_path}/short", nowhere, "record\n")
    assert result.status == 1
    assert said in result.stdout + result.stderr
    assert ("Trying again" in result.stderr) is (line != "kafka-broker-api-versions")


def test_cub_waits_for_the_expected_number_of_brokers(running):
    assert run(f"cub kafka-ready -b {running.bootstrap} 1 30") == (0, "", "")
    result = run(f"cub kafka-ready 2 1 -b {running.bootstrap}")
    assert result.status == 1
    assert "Expected 2 brokers but found only 1" in result.stderr
    assert "one of -b and -z" in run("cub kafka-ready 1 1").stderr


def test_a_command_config_logs_in_and_a_wrong_password_fails_at_once(tmp_path):
    path = tmp_path / "client.properties"
    with testing.broker(secure=True, topics=["orders"]) as kafka:
        settings = kafka.client_settings("java")
        path.write_text(properties_text(settings))
        listing = f"kafka-topics --list --exclude-internal --command-config {path}"
        assert run(listing, kafka.bootstrap)[:2] == (0, "orders\n")
        protocol = settings.pop("security.protocol")
        path.write_text(properties_text(settings))
        assert run(f"cub kafka-ready -b {kafka.bootstrap} -c {path} -s {protocol} 1 30").status == 0
        jaas = settings["sasl.jaas.config"].replace('password="', 'password="x')
        wrong = {**settings, "security.protocol": protocol, "sasl.jaas.config": jaas}
        path.write_text(properties_text(wrong))
        refused = run(listing, kafka.bootstrap)
    assert refused.status == 1
    assert "Cannot authenticate" in refused.stdout
    assert "Trying again" not in refused.stderr


def test_a_jks_truststore_in_a_command_config_decides_whether_the_broker_is_trusted(tmp_path):
    path, store = tmp_path / "client.properties", tmp_path / "trust.jks"
    jks = {"ssl.truststore.location": str(store), "ssl.truststore.password": "changeit"}
    with testing.broker(secure=True) as kafka:
        settings = kafka.client_settings("java")
        untrusting = {key: value for key, value in settings.items() if "truststore" not in key}
        keytool = ["keytool", "-importcert", "-noprompt", "-storetype", "JKS", "-keystore", store]
        keytool += ["-storepass", "changeit", "-file", settings["ssl.truststore.location"]]
        subprocess.run(keytool, check=True, capture_output=True)
        for keys, status in ((jks, 0), ({}, 1), (jks | {"ssl.truststore.password": "wrong"}, 1)):
            path.write_text(properties_text(untrusting | keys))
            check = run(f"kafka-broker-api-versions --command-config {path}", kafka.bootstrap)
            assert check.status == status, check.stderr


def test_zookeeper_stands_for_the_plaintext_listener_of_the_container(running, monkeypatch):
    port, (secure, outside) = running.bootstrap.rpartition(":")[2], free_ports(2)
    listeners = f"SECURE://0.0.0.0:{secure},PLAINTEXT://0.0.0.0:{outside},BROKER://0.0.0.0:{port}"
    protocols = "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL"
    monkeypatch.setenv("KAFKA_LISTENERS", listeners)
    monkeypatch.setenv("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", protocols)
    monkeypatch.setenv("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER")
    # As Testcontainers for Node calls it.
    created = run(
        "kafka-configs --alter --zookeeper localhost:2181 --entity-type users --entity-name app "
        "--add-config SCRAM-SHA-512=[password=secret]"
    )
    assert created == (0, "Completed updating config for user app.\n", "")
    described = run("kafka-configs --describe --user app", running.bootstrap)
    assert "SCRAM-SHA-512=iterations=4096" in described.stdout
    monkeypatch.delenv("KAFKA_INTER_BROKER_LISTENER_NAME")
    monkeypatch.setenv("KAFKA_LISTENERS", f"SECURE://:{secure},BROKER://:{port}")
    assert run("kafka-topics --list --zookeeper localhost:2181").status == 0
    assert run("cub kafka-ready -z localhost:2181 1 5").status == 0
    monkeypatch.setenv("KAFKA_CONTROLLER_LISTENER_NAMES", "BROKER")
    refused = run("kafka-topics --list --zookeeper localhost:2181")
    assert refused.status == 1
    assert "Use --bootstrap-server" in refused.stderr


def test_zookeeper_stands_for_a_broker_with_the_address_keys_of_old_releases(running, monkeypatch):
    monkeypatch.setenv("KAFKA_ADVERTISED_HOST_NAME", "127.0.0.1")
    monkeypatch.setenv("KAFKA_PORT", running.bootstrap.rpartition(":")[2])
    assert run("kafka-topics --list --zookeeper localhost:2181").status == 0


@pytest.mark.parametrize("line", ["kafka-topics --list --zookeeper z", "cub kafka-ready 1 60 -z z"])
def test_zookeeper_in_a_container_without_a_broker_asks_for_the_brokers_address(line, monkeypatch):
    # Init containers of Confluent's image have these.
    monkeypatch.setenv("KAFKA_BROKER_ID", "ignored")
    monkeypatch.setenv("KAFKA_ZOOKEEPER_CONNECT", "ignored")
    refused = run(line)
    assert (refused.status, "Use --bootstrap-server" in refused.stderr) == (1, True)


def test_a_password_that_a_script_sets_logs_in(tmp_path):
    scram, inner = free_ports(2)
    settings = {
        "listeners": f"PLAINTEXT://127.0.0.1:{inner},SASL_PLAINTEXT://127.0.0.1:{scram}",
        "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    }
    path = tmp_path / "client.properties"
    path.write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config="
        'org.apache.kafka.common.security.scram.ScramLoginModule required username="app" '
        'password="a=b,c";\n'
    )
    broker = Kbroker(tmp_path / "broker", settings)
    broker.port = inner
    broker.start()
    try:
        add = "kafka-configs --alter --user app --add-config SCRAM-SHA-512=[password=a=b,c]"
        assert run(add, broker.bootstrap).status == 0
        check = f"kafka-broker-api-versions --command-config {path}"
        until(lambda: run(check, f"127.0.0.1:{scram}").status == 0)
    finally:
        broker.kill()


def test_acls_are_removed_only_after_a_yes():
    authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    settings = {"authorizer.class.name": authorizer, "super.users": "User:ANONYMOUS"}
    with testing.broker(settings=settings) as kafka:
        run("kafka-acls --add --allow-principal User:a --topic t", kafka.bootstrap)
        for answer, is_left in (("n\n", True), ("Y\n", False)):
            asked = run("kafka-acls --remove --topic t", kafka.bootstrap, answer)
            assert asked.stdout.startswith("Are you sure you want to delete all ACLs")
            assert ("User:a" in run("kafka-acls --list", kafka.bootstrap).stdout) is is_left


def test_a_consumer_that_is_terminated_repeatedly_has_committed_and_leaves_its_group(root, running):
    run("kafka-topics --create --topic live --partitions 2", running.bootstrap)
    describe = "kafka-consumer-groups --describe --group live"

    def committed():
        lines = run(describe, running.bootstrap).stdout.splitlines()
        return sorted(line.split()[3] for line in lines if line.startswith("live "))

    with start(root, "kafka-console-consumer --topic live --group live", running.bootstrap) as tool:
        try:
            until(lambda: committed() == ["0", "0"])  # before any record, as in Kafka
            run("kafka-console-producer --topic live", running.bootstrap, "hello\n")
            assert tool.stdout.readline() == "hello\n"
            until(lambda: committed() == ["0", "1"])
        finally:
            errors = signal_until_it_ends(tool, signal.SIGTERM)
    assert errors == "Processed a total of 1 messages\n"
    assert tool.returncode == 143
    assert "no active members" in run(describe, running.bootstrap).stderr


def test_a_consumer_creates_its_topic_and_ends_when_its_reader_leaves(root, running):
    with start(
        root, "kafka-console-consumer --topic new --from-beginning", running.bootstrap
    ) as tool:
        try:
            until(lambda: "new" in run("kafka-topics --list", running.bootstrap).stdout.split())
            tool.stdout.close()
            run("kafka-console-producer --topic new", running.bootstrap, "unread\n")
            assert tool.wait(timeout=TIMEOUT_S) == 0
        finally:
            tool.kill()


def test_a_consumer_can_be_told_not_to_create_its_topic(running):
    setting = "--consumer-property allow.auto.create.topics=false"
    run(f"kafka-console-consumer --topic absent --timeout-ms 200 {setting}", running.bootstrap)
    assert "absent" not in run("kafka-topics --list", running.bootstrap).stdout


def test_a_group_reads_all_topics_of_a_pattern_up_to_the_limit(running, monkeypatch):
    for topic in ("many-a", "many-b"):
        run(f"kafka-console-producer --topic {topic}", running.bootstrap, f"{topic}\n")
    line = "kafka-console-consumer --include many-.* --from-beginning --max-messages 2"
    assert sorted(run(f"{line} --group many", running.bootstrap).stdout.split()) == [
        "many-a",
        "many-b",
    ]
    described = run("kafka-consumer-groups --describe --group many", running.bootstrap).stdout
    assert [line.split()[1:4] for line in described.splitlines()[2:]] == [
        ["many-a", "0", "1"],
        ["many-b", "0", "1"],
    ]
    monkeypatch.setattr("kbroker.container.scripts.console_consumer.TOPICS_MAX", 1)
    assert "matches more than 1 topics" in run(line, running.bootstrap).stderr


def test_a_time_without_a_zone_is_utc_in_any_time_zone(root, running, monkeypatch):
    run("kafka-console-producer --topic timed", running.bootstrap, "now\n")
    monkeypatch.setenv("TZ", "WEST+12")
    hour_ago = (datetime.now(UTC) - timedelta(hours=1)).strftime("%Y-%m-%dT%H:%M:%S.000")
    line = "kafka-consumer-groups --reset-offsets --group timed --topic timed --export"
    with start(root, f"{line} --to-datetime {hour_ago}", running.bootstrap) as tool:
        assert tool.communicate(timeout=TIMEOUT_S)[0] == "timed,0,0\n\n"
