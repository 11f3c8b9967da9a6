"""The self-contained archive does everything without Python, for a user who is not root."""

import json
import re
import subprocess
import urllib.request
from importlib.metadata import distributions
from pathlib import Path

import pytest

import kbroker
from kbroker.compat.kit.waiting import until
from tests.kbroker.testing.host.caller import Caller

pytestmark = pytest.mark.full  # the build takes over a minute

UNUSED_MODULES = r"\.(_?tests?|SelfTest|__pyinstaller|backend_cffi)\b"
SCHEMAS = {
    "AVRO": '{"type": "record", "name": "R", "fields": [{"name": "a", "type": "int"}]}',
    "JSON": '{"type": "object", "properties": {"a": {"type": "integer"}}}',
    "PROTOBUF": 'syntax = "proto3"; import "google/type/date.proto"; '
    'import "google/protobuf/any.proto"; '
    "message R { google.type.Date a = 1; google.protobuf.Any b = 2; }",
}


@pytest.fixture
def user(stranger, archive):
    stranger.add_programs(archive / "kbroker")
    return stranger


def fetch(url, body=None):
    data = body and json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request) as response:
        return response.read().decode()


def test_the_archive_has_the_version_of_the_source(user):
    assert user.run("kbroker", "--version").stdout == f"kbroker {kbroker.__version__}\n"


def test_the_archives_modules_are_stored_uncompressed(archive):
    assert kbroker.__doc__.encode() in (archive / "kbroker").read_bytes()


def test_the_archive_has_every_module_of_its_libraries_in_the_listed_versions(archive):
    program = (archive / "kbroker").read_bytes()  # it ends with the names of its modules
    versions = (archive / "_internal/versions.txt").read_text()
    modules = set()
    for library in distributions(path=[str(archive / "_internal")]):
        name = library.name.lower().replace("_", "-")
        assert name == "kbroker" or f"\n{name}=={library.version}" in versions
        paths = re.findall(r"^([\w/]+?)(?:/__init__)?\.py,", library.read_text("RECORD"), re.M)
        modules |= {each.replace("/", ".") for each in paths}

    assert "attr.validators" in modules  # which attrs imports lazily
    used = (each for each in modules if not re.search(UNUSED_MODULES, each))
    assert [each for each in used if program.rfind(each.encode()) < 0] == []


@pytest.mark.parametrize("options", [(), ("--nodes", "3", "--secure")], ids=["one", "secure"])
def test_the_archives_commands_write_and_read_with_every_codec(user, options):
    script = """set -e
    for codec in gzip snappy lz4 zstd; do echo $codec | kbroker produce t --compression $codec; done
    kbroker consume t --from-beginning --max 4 --group g"""
    done = user.run("kbroker", "run", "--topic", "t:1", *options, "--", "sh", "-c", script)
    assert done.returncode == 0, done.stdout
    assert "gzip\nsnappy\nlz4\nzstd\n" in done.stdout


def test_the_archive_writes_kafkas_scripts(user):
    script = "kbroker scripts bin && kafka-topics.sh --bootstrap-server $KAFKA_BOOTSTRAP_SERVERS "
    done = user.run("kbroker", "run", "--topic", "orders", "--", "sh", "-c", f"{script} --list")
    assert done.stdout.endswith("\norders\n")


def test_the_archives_compat_command_finds_no_difference_in_its_broker(user):
    checks = ("--check=fetch.waiting", "--check=behaviour.headers")
    done = user.run("kbroker", "run", "--", "kbroker", "compat", *checks)
    assert done.returncode == 0, done.stdout
    assert "No differences" in done.stdout


def test_the_archives_drill_command_runs_a_command_and_writes_the_page(user):
    script = "kbroker drill --only lost-response --report r.html -- env; test $? = 1 && cat r.html"
    done = user.run("sh", "-c", script)
    assert done.returncode == 0, done.stdout
    assert "not reached" in done.stdout
    assert "<style>" in done.stdout


@pytest.mark.parametrize("given", [{}, {"LD_LIBRARY_PATH": "/opt/lib"}])
def test_the_command_of_run_does_not_inherit_the_archives_libraries(user, given):
    lines = user.run("kbroker", "run", "--", "env", env=given).stdout.splitlines()
    found = dict(line.split("=", 1) for line in lines if line.startswith(("LD_", "_PYI")))
    assert found == given
    assert any(line.startswith("KAFKA_BOOTSTRAP_SERVERS=") for line in lines)


def test_the_archives_host_starts_a_registry_that_accepts_all_three_formats(user):
    with Caller.start(
        ["kbroker"], popen=lambda words, **pipes: user.start(*words, **pipes)
    ) as host:
        url = host.ask("start", registry=True)["registry_url"]
        for kind, schema in SCHEMAS.items():
            body = {"schemaType": kind, "schema": schema}
            assert "id" in json.loads(fetch(f"{url}/subjects/{kind}/versions", body))
    user.wait_until_nothing_is_left()


def test_the_archive_serves_the_console_and_the_metrics(user):
    script = 'for each in "$KBROKER_CONSOLE_URL" "$KBROKER_METRICS_URL"; do echo $each; done; cat'
    options = ("--console", "127.0.0.1:0", "--metrics", "127.0.0.1:0")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with user.start("kbroker", "run", *options, "--", "sh", "-c", script, **pipes) as process:
        console, metrics = (process.stdout.readline().strip() for _ in range(2))
        assert "<html" in fetch(console)
        assert "kafka_server_" in fetch(metrics)


def test_two_hundred_brokers_leave_the_hosts_memory_and_descriptors_flat(user):
    def usage(pids):
        folders = [Path(f"/proc/{pid}") for pid in pids]
        pages = sum(int((each / "statm").read_text().split()[1]) for each in folders)
        return pages * 4096, sum(len(list((each / "fd").iterdir())) for each in folders)

    def use(count):
        for _ in range(count):
            broker = host.ask("start", topics=["t"])["broker"]
            host.call(broker, "produce", topic="t", records=["a"])
            host.ask("stop", broker=broker)
        until(lambda: len(user.processes()) == 3)  # the host, the template and one spare
        pid = host.process.pid
        return usage([pid, *Path(f"/proc/{pid}/task/{pid}/children").read_text().split()])

    with Caller.start(
        ["kbroker"], popen=lambda words, **pipes: user.start(*words, **pipes)
    ) as host:
        (memory, descriptors), (later_memory, later_descriptors) = use(100), use(200)
    assert later_memory - memory < 3 << 20
    assert abs(later_descriptors - descriptors) <= 2  # the last broker may not be reaped yet
