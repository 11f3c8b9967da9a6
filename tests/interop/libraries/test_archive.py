"""The self-contained archive does everything without Python, for a user who is not root."""

import json
import re
import shutil
import subprocess
import urllib.request
from importlib.metadata import distributions
from pathlib import Path

import pytest

import kbroker
from kbroker.compat.kit.waiting import until
from tests.interop.libraries.archive import archives_python
from tests.kbroker.testing.host.caller import Caller

pytestmark = pytest.mark.full  # the build takes a minute

INTERPRETER = "_internal/python"
UNUSED_MODULES = r"/(_?tests?|SelfTest|__pyinstaller)/"
C_LIBRARY = r"ld-linux|lib(c|m|dl|pthread|resolv|rt|util)\.so"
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


def test_the_archive_has_every_module_of_its_libraries_in_the_listed_versions(archive):
    packages = archive / "_internal/lib/site-packages"
    versions = (archive / "_internal/versions.txt").read_text()
    modules = set()
    for library in distributions(path=[str(packages)]):
        name = library.name.lower().replace("_", "-")
        assert name == "kbroker" or f"\n{name}=={library.version}" in versions
        modules |= set(re.findall(r"^([\w/]+\.py),", library.read_text("RECORD"), re.M))

    assert "attr/validators.py" in modules  # which attrs imports lazily
    used = (packages / each for each in modules if not re.search(UNUSED_MODULES, each))
    assert [e for e in used if not e.exists() and not e.with_suffix(".pyc").exists()] == []


def test_a_moved_archive_needs_only_the_c_library_of_the_system(stranger, archive):
    moved = shutil.copytree(archive, stranger.home / "another place")
    stranger.add_programs(moved / "kbroker")
    modules = [each.name.partition(".")[0] for each in moved.glob("_internal/lib/*.so")]
    modules += ["confluent_kafka", "cryptography.x509", "re2"]
    code = f"import {', '.join(modules)}; print(open('/proc/self/maps').read())"

    mapped = re.findall(r"(?m) (/.*\.so.*)$", stranger.run(moved / INTERPRETER, "-c", code).stdout)

    assert {"_ssl", "_ctypes"} <= set(modules)
    outside = {Path(each).name for each in mapped if not each.startswith(f"{moved}/")}
    assert "libc.so.6" in outside
    assert [each for each in outside if not re.match(C_LIBRARY, each)] == []
    assert stranger.run("kbroker", "run", "--", "kbroker", "topics", "list").returncode == 0


def test_the_archive_imports_nothing_of_the_user(user):
    for name in ("json.py", "kbroker.py", "sitecustomize.py", "usercustomize.py", "profile.sh"):
        (user.home / name).write_text("echo the file of the user was run")
    variables = dict.fromkeys(("PYTHONHOME", "PYTHONPATH", "PYTHONUSERBASE"), str(user.home))
    variables |= {"PYTHONPLATLIBDIR": "other", "BASH_ENV": str(user.home / "profile.sh")}

    done = user.run("kbroker", "run", "--nodes", "2", "--", "env", env=variables)

    assert done.returncode == 0, done.stdout
    assert "the file of the user" not in done.stdout
    with Caller.start(
        ["kbroker"], popen=lambda words, **pipes: user.start(*words, env=variables, **pipes)
    ) as host:
        assert "broker" in host.ask("start")


def test_a_command_under_the_archive_inherits_the_exported_options_of_bash(user):
    variables = {"SHELLOPTS": "errexit:nounset", "BASHOPTS": "nullglob"}
    script = "echo $SHELLOPTS nothing*; false; echo went on"

    done = user.run("kbroker", "run", "--", "/bin/bash", "-c", script, env=variables)

    assert done.returncode == 1
    assert "braceexpand:errexit:hashall:interactive-comments:nounset\n" in done.stdout


def test_the_archive_starts_although_bash_is_told_to_exit_after_one_command(user):
    done = user.run("kbroker", "--version", env={"SHELLOPTS": "onecmd"})
    assert done.stdout.startswith("kbroker ")


def test_the_archives_interpreter_turns_on_its_jit_as_the_original_does(user, archive):
    command = ("-c", "import sys; print(sys._jit.is_enabled())")
    variables = {"PYTHON_JIT": "1"}
    original = subprocess.check_output([archives_python(), *command], env=variables, text=True)
    assert user.run(archive / INTERPRETER, *command, env=variables).stdout == original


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


@pytest.mark.parametrize(
    "given", [{}, {"LD_LIBRARY_PATH": "/opt/lib", "PYTHONPATH": "src", "app.log-level": "info"}]
)
def test_the_command_of_run_gets_the_users_variables_and_none_of_the_archive(user, given):
    lines = user.run("kbroker", "run", "--", "env", env=given).stdout.splitlines()
    found = dict(each.split("=", 1) for each in lines if each.startswith(("LD_", "PYTHON", "app")))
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
