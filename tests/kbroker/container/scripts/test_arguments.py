"""What the scripts make of their arguments, files and variables before they ask a broker."""

import json
import os
import signal
import socket
import sys
from http.client import BadStatusLine

import pytest

from kbroker.common.inputs import UserError
from kbroker.container.scripts import NOT_INCLUDED, SCRIPTS, delete_records, dub, run_class
from kbroker.container.scripts.main import main
from kbroker.container.scripts.session import own_broker

ENTRY = {"topic": "t", "partition": 0, "offset": 1}


@pytest.mark.parametrize(
    "content",
    [
        *([], {"version": 2, "partitions": []}, {"partitions": {}}, {"partitions": [ENTRY, 1]}),
        *({"partitions": [ENTRY | {"partition": each}]} for each in (-1, 2**31, True, "0")),
        *({"partitions": [ENTRY | {"offset": each}]} for each in (2**63, -(2**63), 1.0)),
        {"partitions": [ENTRY | {"topic": 1}]},
    ],
)
def test_a_file_of_offsets_with_one_wrong_value_is_refused_whole(tmp_path, content):
    (tmp_path / "file").write_text(json.dumps(content))
    with pytest.raises(UserError, match="must have the form"):
        delete_records._read(str(tmp_path / "file"))


def test_a_file_of_offsets_may_have_the_largest_numbers_but_must_be_json(tmp_path):
    file, largest = tmp_path / "file", {"partition": 2**31 - 1, "offset": 2**63 - 1}
    file.write_text(json.dumps({"partitions": [ENTRY | largest]}))
    assert delete_records._read(str(file)) == {("t", 2**31 - 1): 2**63 - 1}
    file.write_text("{")
    with pytest.raises(UserError, match="is not valid JSON"):
        delete_records._read(str(file))


@pytest.mark.parametrize(
    ("variables", "address"),
    [
        ({"KAFKA_LISTENERS": "PLAINTEXT://own:1"}, "own:1"),
        ({"KAFKA_LISTENERS": "PLAINTEXT://0.0.0.0:1"}, "127.0.0.1:1"),
        ({"KAFKA_LISTENERS": "PLAINTEXT://:1", "KAFKA_PORT": "_{PORT_COMMAND}"}, "127.0.0.1:1"),
        ({"KAFKA_ADVERTISED_LISTENERS": "SSL://outer:1,PLAINTEXT://outer:2"}, "127.0.0.1:2"),
    ],
)
def test_the_containers_broker_is_where_it_listens(monkeypatch, variables, address):
    monkeypatch.setattr(os, "environ", variables)
    assert own_broker() == address


@pytest.mark.parametrize(
    ("name", "script"),
    [
        *[("AclCommand", "acls"), ("BrokerApiVersionsCommand", "broker-api-versions")],
        *[("ClusterTool", "cluster"), ("ConfigCommand", "configs"), ("StorageTool", "storage")],
        *[("ConsoleConsumer", "console-consumer"), ("ConsoleProducer", "console-producer")],
        *[("ConsumerGroupCommand", "consumer-groups"), ("DeleteRecordsCommand", "delete-records")],
        *[("FeatureCommand", "features"), ("JmxTool", "jmx"), ("LogDirsCommand", "log-dirs")],
        *[("MetadataQuorumCommand", "metadata-quorum"), ("TopicCommand", "topics")],
    ],
)
def test_run_class_passes_on_the_options_and_the_status_of_a_script(monkeypatch, name, script):
    asked = []
    monkeypatch.setattr(run_class, "script_module", lambda name: asked.append(name) or dub)
    monkeypatch.setattr(dub, "run", len)
    assert run_class.run(["-loggc", f"kafka.admin.{name}", "a", "b"]) == 2
    assert asked == [f"kafka-{script}"]
    assert asked[0] in SCRIPTS | NOT_INCLUDED


def test_run_class_becomes_the_broker_for_its_class(monkeypatch):
    monkeypatch.setattr(os, "execv", lambda _, words: sys.exit(" ".join(words[1:])))
    with pytest.raises(SystemExit, match=r"^-I -m kbroker\.container\.start serve file$"):
        run_class.run(["kafka.Kafka", "file"])


@pytest.mark.parametrize(
    ("line", "said"),
    [
        *[("kafka-run-class -loggc", "USAGE"), ("kafka-run-class -daemon a.B", "USAGE")],
        ("kafka-run-class kafka.Unknown", "has no Java"),
        *[("ub", "is not supported"), ("cub", "is not supported")],
        ("dub ensure-atleast-one UNSET_A UNSET_B", "UNSET_A or UNSET_B is required"),
        ("dub http-ready file:///missing 0", "not an HTTP URL"),
        ("zookeeper-shell", "does not use ZooKeeper"),
        ("connect-distributed", "from Apache Kafka's image"),
    ],
)
def test_a_call_that_cannot_work_says_why(capsys, line, said):
    name, *words = line.split()
    assert (main(name, words), said in capsys.readouterr().err) == (1, True)


@pytest.mark.parametrize("line", ["wait 127.0.0.1 65536 0", "wait 127.0.0.1 x 0", "ensure A B"])
def test_dub_refuses_malformed_arguments(line):
    with pytest.raises(UserError, match="--help"):
        dub.run(line.split())


@pytest.mark.parametrize(
    ("word", "mode"),
    [("writable", os.W_OK), ("readable", os.R_OK), ("executable", os.X_OK), ("existence", os.F_OK)],
)
def test_dub_checks_the_access_that_it_is_asked_for(monkeypatch, word, mode):
    monkeypatch.setattr(os, "access", lambda *asked: asked == ("file", mode))
    assert dub.run(["path", "file", word]) == 0


def test_each_attempt_of_dub_gets_between_one_and_ten_seconds(monkeypatch):
    limits = []

    def urlopen(_, timeout, context):
        limits.append(timeout)
        raise BadStatusLine("not HTTP")

    monkeypatch.setattr("time.monotonic", lambda: 6.0 * len(limits))
    monkeypatch.setattr("time.sleep", lambda _: None)
    monkeypatch.setattr("urllib.request.urlopen", urlopen)
    with pytest.raises(UserError, match=r"not ready after 12\.5 s: the response is not HTTP"):
        dub.run(["http-ready", "https://127.0.0.1:1", "12.5"])
    assert limits == [10, 6.5, 1]


@pytest.mark.skipif(sys.platform != "linux", reason="the script asks for SO_PEERCRED")
def test_server_stop_signals_the_process_at_the_health_socket(monkeypatch, tmp_path, capsys):
    sent = []
    monkeypatch.chdir(tmp_path)  # the path of a socket must be short
    monkeypatch.setattr(os, "environ", {"KBROKER_HEALTH_SOCKET": "health", "SIGNAL": "SIGINT"})
    monkeypatch.setattr(os, "kill", lambda *given: sent.append(given))
    assert main("kafka-server-stop", []) == 1
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind("health")
        assert main("kafka-server-stop", []) == 1
        listener.listen()
        assert main("kafka-server-stop", []) == 0
        # The process of another container has no id here, and 0 would signal our own group.
        monkeypatch.setattr(socket.socket, "getsockopt", lambda *_: bytes(12))
        assert main("kafka-server-stop", []) == 1
    assert sent == [(os.getpid(), signal.SIGINT)]
    assert capsys.readouterr().out == "No kafka server to stop\n" * 3
