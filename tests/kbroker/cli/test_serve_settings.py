"""The sources of the settings of `kbroker serve`, and its messages about them."""

import json
import os
import signal
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.kit.signals import send

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

PORT = "--listen=127.0.0.1:0"
TYPO = {"KAFKA_LISTENRS": "PLAINTEXT://:9092"}


def served(
    folder: Path, words: list[str], variables: dict[str, str], *, port: Sequence[str] = (PORT,)
) -> tuple[str, str]:
    """Start a broker, stop it as soon as it is ready, and return its stdout and stderr."""
    process = subprocess.Popen(
        [sys.executable, "-m", "kbroker", "serve", *port, "--topic=t", *words],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env={**os.environ, "TMPDIR": str(folder), **variables},
    )
    assert process.stdout is not None
    try:
        ready = process.stdout.readline()
        send(process, signal.SIGTERM)
        out, errors = process.communicate(timeout=TIMEOUT_S)
        return ready + out, errors
    finally:
        process.kill()
        process.communicate()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("file", "variable", "words", "partitions"),
    [
        ("num.partitions=2", None, [], 2),
        ("num.partitions=2", "3", [], 3),
        ("num.partitions=2", "3", ["--set=num.partitions=4"], 4),
        ("", "3", [], 3),
    ],
)
def test_environment_variables_override_the_config_file_but_not_the_options(
    tmp_path: Path, file: str, variable: str | None, words: list[str], partitions: int
) -> None:
    config, data = tmp_path / "server.properties", tmp_path / "data"
    config.write_bytes(f"# caf\xe9\r\n{file}\r\n".encode("latin-1"))
    variables = {} if variable is None else {"KAFKA_NUM_PARTITIONS": variable}
    out, errors = served(tmp_path, [f"--config={config}", f"--data={data}", *words], variables)
    assert out.startswith("ready: ")
    assert len(list(data.glob("t-*"))) == partitions
    assert ("keys set by the environment: KAFKA_NUM_PARTITIONS" in errors) is (variable is not None)


@pytest.mark.slow
def test_the_cluster_id_variable_applies_only_to_a_new_data_directory(
    tmp_path: Path,
) -> None:
    data = tmp_path / "data"
    served(tmp_path, [f"--data={data}"], {"CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw"})
    assert "cluster.id=4L6g3nShT-eMCtK--X86sw" in (data / "meta.properties").read_text("utf-8")
    out, errors = served(tmp_path, [f"--data={data}"], {"CLUSTER_ID": "another"})
    assert out.startswith("ready: ")
    assert f"{data} belongs to cluster 4L6g3nShT-eMCtK--X86sw, not to cluster another" in errors


def test_settings_without_effect_are_combined_in_one_warning(tmp_path: Path) -> None:
    words = ["--set=zookeeper.connect=a:1", "--set=num.io.threads=3", "--set=super.users=User:a"]
    out, errors = served(tmp_path, words, {"KAFKA_BROKERS": "a:1", "KAFKA_OPTS": "x", **TYPO})
    assert out.startswith("ready: ")
    warnings = [line.partition("WARNING ")[2] for line in errors.splitlines() if "WARNING" in line]
    assert warnings == [
        "kbroker: ignoring environment variables that name no key: KAFKA_BROKERS, "
        "KAFKA_LISTENRS (did you mean KAFKA_LISTENERS?)",
        "kbroker.broker: these settings have no effect: keys that kbroker does not "
        "use: num.io.threads; "
        "keys of older Kafka releases: zookeeper.connect; keys of plugins: super.users",
    ]


def listed(port: int) -> str:
    """Return the address that the broker advertises to clients of this port."""
    words = ["cluster", "status", "--json", f"--bootstrap=127.0.0.1:{port}"]
    done = subprocess.run(
        [sys.executable, "-m", "kbroker", *words],
        stdout=subprocess.PIPE,
        text=True,
        timeout=TIMEOUT_S,
        check=True,
    )
    (broker,) = json.loads(done.stdout)["brokers"]
    return f"{broker['host']}:{broker['port']}"


@pytest.mark.slow
def test_serve_listens_on_the_ports_of_the_advertised_listeners_variable(tmp_path: Path) -> None:
    """The quickstart of the Docker images sets only the advertised listeners."""
    inside, outside = free_ports(2)
    variables = {
        "KAFKA_ADVERTISED_LISTENERS": f"IN://kafka.invalid:{inside},OUT://localhost:{outside}",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "IN:PLAINTEXT,OUT:PLAINTEXT",
        "KAFKA_INTER_BROKER_LISTENER_NAME": "IN",
    }
    process = subprocess.Popen(
        [sys.executable, "-m", "kbroker", "serve"],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env={**os.environ, "TMPDIR": str(tmp_path), **variables},
    )
    assert process.stdout is not None
    try:
        assert process.stdout.readline() == f"ready: 0.0.0.0:{inside},0.0.0.0:{outside}\n"
        assert listed(inside) == f"kafka.invalid:{inside}"
        assert listed(outside) == f"localhost:{outside}"
    finally:
        send(process, signal.SIGTERM)
        process.communicate(timeout=TIMEOUT_S)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "host"),
    [
        (["--listen=127.0.0.1:0"], "127.0.0.1"),
        (["--set=listeners=PLAINTEXT://127.0.0.1:0"], "127.0.0.1"),
        (["--set=listeners=PLAINTEXT://localhost:0"], "127.0.0.1"),
    ],
)
def test_explicit_listeners_override_those_derived_from_advertised_listeners(
    tmp_path: Path, words: list[str], host: str
) -> None:
    (port,) = free_ports(1)
    variables = {"KAFKA_ADVERTISED_LISTENERS": f"PLAINTEXT://kafka.invalid:{port}"}
    out, _ = served(tmp_path, words, variables, port=[])
    assert out.startswith(f"ready: {host}:")
    assert not out.endswith(f":{port}\n")


@pytest.mark.slow
@pytest.mark.parametrize(
    "word", ["--set=advertised.listeners=PLAINTEXT://localhost:1", "--advertise=localhost:1"]
)
def test_listeners_are_not_derived_from_an_overridden_advertised_listeners_variable(
    tmp_path: Path, word: str
) -> None:
    """The derived listener would be IN, which has no protocol. The default port may be in use."""
    variables = {"KAFKA_ADVERTISED_LISTENERS": "IN://kafka.invalid:1"}
    out, errors = served(tmp_path, [word], variables, port=[])
    assert out.startswith("ready: 127.0.0.1:9092") or "cannot listen on 127.0.0.1:9092" in errors


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "variables", "sentence"),
    [
        (
            ["--set=num.partitons=3"],
            {},
            "Unknown configuration key num.partitons: no Kafka has this key; "
            "did you mean num.partitions?",
        ),
        (
            ["--set=group.id=g"],
            {},
            "Unknown configuration key group.id: this key is for clients, and no broker uses it",
        ),
        (
            [],
            {"KAFKA_NUM_PARTITIONS": "x"},
            "Invalid value x for configuration num.partitions: Not a number of type INT",
        ),
    ],
)
def test_an_invalid_setting_stops_serve_with_an_error_message(
    tmp_path: Path, words: list[str], variables: dict[str, str], sentence: str
) -> None:
    out, errors = served(tmp_path, words, variables)
    assert out == ""
    assert errors.splitlines()[-1] == f"kbroker: {sentence}"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "variables", "line"),
    [
        ([], {}, "syncing acks=all writes"),
        (["--no-sync"], {}, "not syncing"),
        (["--no-sync", "--set=num.partitions=2"], {}, "not syncing"),
        ([], {"KAFKA_KBROKER_LOG_SYNC": "false"}, "not syncing"),
        (["--set=log.flush.interval.messages=1000"], {}, "syncing only by"),
        (["--no-sync", "--set=log.flush.interval.messages=1"], {}, "syncing each write"),
    ],
)
def test_a_start_with_kept_data_says_in_one_line_whether_it_syncs(tmp_path, words, variables, line):
    _, errors = served(tmp_path, [f"--data={tmp_path / 'data'}", *words], variables)
    (said,) = (each for each in errors.splitlines() if " syncing " in each)
    assert said.partition("kbroker: ")[2].startswith(line)


@pytest.mark.slow
def test_a_start_with_temporary_data_promises_no_syncs(tmp_path):
    _, errors = served(tmp_path, [], {})
    assert "the data is temporary" in errors
    assert "syncing" not in errors
