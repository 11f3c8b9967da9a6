"""Every command with standard streams that are closed, full, or broken pipes.

Each command runs once with working streams, and then with each stream in each state. The expected
output and exit status are derived from the first run.
"""

import argparse
import json
import os
import signal
import socket
import subprocess
import sys
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import pytest

from kbroker.cli import COMMANDS, main
from kbroker.cli.shared.options.arguments import Parser
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S, attempts
from kbroker.testing import broker
from tests.kbroker.services.web.serving import SMALL, started
from tests.kit.signals import needs_file

from . import forks
from .forks import CLOSED, FULL, UNREAD, Case

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

pytestmark = needs_file("/dev/full")

STATES = (CLOSED, FULL, UNREAD)
REASONS = {CLOSED: "Bad file descriptor", FULL: "No space left on device"}
OK, ERROR, UNREAD_STATUS = 0, 1, 141

SERVERS = ("serve", "cluster start", "console", "open", "host")  # run until they are stopped
ELSEWHERE = ("compat",)  # its statuses are its own, and compat/command/ tests them

# Repeatable arguments for each command. {n} is a name that is unique to the case.
WORDS = {
    "topics create": "made.{n}",
    "topics list": "",
    "topics describe": "orders",
    "topics alter": "grown.{n} --partitions 2",
    "topics delete": "doomed.{n}",
    "topics offsets": "orders",
    "topics delete-records": "orders:2 --before-offset 0",
    "topics export": "orders",
    "topics load": "{seed} --rename t=loaded.{n}",
    "topics copy": "orders --rename orders=copied.{n}",
    "configs list": "",
    "configs describe": "--topic orders --all",
    "configs set": "--topic orders retention.ms=100000",
    "configs unset": "--topic orders retention.bytes",
    "configs append": "--topic orders cleanup.policy=compact --validate-only",
    "configs subtract": "--topic orders cleanup.policy=compact --validate-only",
    "produce": "orders",
    "consume": "orders --from-beginning --until-end",
    "schemas list": "",
    "schemas versions": "counts",
    "schemas show": "counts",
    "schemas register": "counts {schema}",
    "schemas check": "counts {schema}",
    "schemas level": "counts",
    "schemas delete": "absent --if-exists",
    "groups list": "",
    "groups describe": "readers",
    "groups reset-offsets": "readers --topic orders --to-latest",
    "groups delete": "gone.{n}",
    "groups delete-offsets": "forgetful.{n} --topic orders:0",
    "acls list": "",
    "acls add": "--principal {n} --producer --topic orders",
    "acls remove": "--principal {n}",
    "quotas list": "",
    "quotas set": "--user {n} producer_byte_rate=1",
    "quotas remove": "--user {n}",
    "users list": "",
    "users set": "{n}",
    "users delete": "former.{n}",
    "transactions list": "",
    "transactions describe": "nobody",
    "transactions find-hanging": "",
    "transactions abort": "orders:0 --start-offset 0",
    "spread": "orders wide.{n} --partitions 2",
    "log-dirs list": "",
    "log-dirs describe": "",
    "log-dirs move": "orders:0 --broker 1 --to {log_dir}",
    "cluster status": "",
    "cluster quorum": "",
    "cluster features describe": "",
    "cluster features upgrade": "metadata.version=4.4 --validate-only",
    "cluster features downgrade": "transaction.version=0 --validate-only",
    "cluster features disable": "transaction.version --validate-only",
    "cluster api-versions": "",
    "cluster reassignments": "",
    "cluster elect-leaders": "--all --type preferred",
    "cluster unregister": "99",
    "cluster unregister-controller": "99",
    "dump": "{file}",
    "stop": "--data {log_dir}/orders-0",
    "wait ready": "",
    "wait topic": "orders",
    "wait leader": "orders",
    "wait isr": "--topic orders",
    "wait group": "readers --members 0",
    "wait offset": "orders 2",
    "format": "--data {log_dir}-{n}",
    "scripts": "{log_dir}-{n}",
    "run": "-- sh {seven}",
    "drill": "--only baseline -- true",
}
# These need --control, and each builds on those before it. {rule} is the last rule added.
CONTROL_WORDS = {
    "control create-topics": "t:1:cleanup.policy=compact u",
    "control faults add": "--api Metadata --delay 1ms",
    "topics list": "",
    "wait hits": "{rule}",
    "control faults get": "{rule}",
    "control faults release": "{rule}",
    "control faults remove": "{rule}",
    "control findings": "",
    "control chaos": "",
    "control redeliver": "nobody",
    "control produce": "u one",
    "control records": "u",
    "control requests": "",
    "control groups": "",
    "control evict": "nobody",
    "wait reading": "nobody --timeout 0",
    "control configs set": "retention.ms=1000000 --topic u",
    "control configs get": "--topic u",
    "control configs remove": "retention.ms --topic u",
    "control acls add": "carol read --topic u",
    "control acls list": "",
    "control acls remove": "carol",
    "control users set": "carol secret",
    "control users list": "",
    "control users remove": "carol",
    "control quotas set": "producer_byte_rate=1000 --user carol",
    "control quotas list": "",
    "control quotas remove": "--user carol",
    "control quotas exhaust": "carol 1",
    "control compact": "t",
    "control move-leader": "t --to 1",
    "control move-coordinator": "--group readers --to 1",
    "control clock advance": "1",
    "control expire records": "u",
    "control expire producers": "u",
    "control expire transactions": "",
    "control expire transactional-ids": "",
    "control expire offsets": "",
    "control expire rebalance": "nobody",
    "control expire locks": "nobody",
    "control expire connections": "",
    "control expire fetch-sessions": "",
    "control delete-group": "nobody",
    "control occupy-group": "nobody",
    "control extend-sessions": "1",
    "control add-partitions": "u",
    "control delete-records": "u",
    "control recreate-topic": "u",
    "control reassign": "u 0 1",
    "control elect-leaders": "",
    "control change-address": "1",
    "control swap-addresses": "1 2",
    "control features get": "",
    "control features set": "group.version=0",
    "control features upgrade": "",
    "control change-release": "4.4",
    "control fail-over": "",
    "control snapshot": "--name s",
    "control restore": "s",
    "control delete-snapshot": "s",
    "control faults refuse-connections": "",
    "control faults refuse-logins": "",
    "control faults untrusted-certificate": "",
    "control faults fill-disk": "",
    "control faults isolate": "1",
    "control faults list": "",
    "control faults clear": "",
    "control pause": "",
    "control resume": "",
    "control kill": "",
    "control start": "",
    "control reset": "",
    "control stop": "",
    "control status": "",
}
READING = ("produce", "users set")  # from standard input
COMMON = [leaf for leaf in WORDS if leaf != "run"]
SILENT = {"produce", "wait ready", "wait topic", "wait isr", "wait group", "wait offset"}
REFUSED = {
    *("cluster unregister", "cluster unregister-controller"),
    *("acls list", "acls add", "acls remove"),  # the broker has no authorizer
    *("transactions describe", "transactions abort"),
}


class Streams(NamedTuple):
    """The state of each standard stream. None means that it works."""

    stdin: str | None = None
    stdout: str | None = None
    stderr: str | None = None


class Ended(NamedTuple):
    status: int
    out: str
    err: str


FINE = Streams()
UNWRITABLE = [Streams(stdout=state) for state in STATES]
OTHERS = [Streams(stdin=state, stderr=state) for state in STATES]
UNREADABLE = [Streams(stdin=state) for state in STATES]
ALL = [Streams(state, state, state) for state in STATES]
MISTAKE, HELP = "--nonsense", "--help"


def leaves(parser: argparse.ArgumentParser, name: str) -> Iterator[str]:
    """Yield the full name of each subcommand that the parser has."""
    deeper = [a for a in parser._actions if isinstance(a, argparse._SubParsersAction)]
    if not deeper:
        yield name
    for action in deeper:
        for word, parser_of_word in action.choices.items():
            yield from leaves(parser_of_word, f"{name} {word}")


def every_leaf() -> list[str]:
    found: list[str] = []
    for name in COMMANDS:
        parser = Parser(prog=name)
        import_module(f"kbroker.cli.{name.replace('-', '_')}").add_arguments(parser)
        found += leaves(parser, name)
    return found


class Table:
    """Cases and their results."""

    def __init__(self, folder: Path, places: Mapping[str, str]) -> None:
        self._folder = folder
        self._places = places
        self._cases: list[Case] = []
        self._files: list[Streams] = []
        self._found: dict[tuple[str, str | None, Streams], int] = {}
        self._statuses: list[int] = []

    def add(self, leaf: str, extra: str | None, streams: Streams) -> None:
        number = len(self._cases)
        words = [*leaf.split(), *WORDS.get(leaf, "").split()]
        words = [word.format(n=f"{self._folder.name}.{number}", **self._places) for word in words]
        files = Streams(
            streams.stdin or (self._places["password"] if leaf == "users set" else os.devnull),
            streams.stdout or str(self._folder / f"{number}.out"),
            streams.stderr or str(self._folder / f"{number}.err"),
        )
        self._found[leaf, extra, streams] = number
        self._files.append(files)
        if extra:
            words.insert(words.index("--") if "--" in words else len(words), extra)
        self._cases.append({"words": words, "streams": [f or "" for f in files]})

    def prepare(self) -> None:
        """Create the topics, groups and users that the cases change or delete."""

        def named(*prefixes: str) -> list[str]:
            return [w for case in self._cases for w in case["words"] if w.startswith(prefixes)]

        topics = named("grown.", "doomed.")
        groups = ["readers", *named("gone.", "forgetful.")]
        kbroker("topics", "create", *topics, "--partitions", "1")
        reset = "groups", "reset-offsets", *groups, "--topic", "orders", "--to-earliest"
        kbroker(*reset, "--execute")
        for user in named("former."):
            kbroker("users", "set", user, typed="secret")

    def run(self) -> None:
        done = subprocess.run(
            [sys.executable, forks.__file__],
            input=json.dumps(self._cases),
            capture_output=True,
            text=True,
            check=True,
            env={**os.environ, "PYTHONUNBUFFERED": ""},
        )
        assert done.stderr == ""
        self._statuses = json.loads(done.stdout)

    def ended(self, leaf: str, extra: str | None, streams: Streams) -> Ended:
        """Return the exit status of a case and its output on the working streams."""
        number = self._found[leaf, extra, streams]
        files = self._files[number]
        out, err = (
            "" if state else Path(str(file)).read_text("utf-8")
            for state, file in zip(streams[1:], files[1:], strict=True)
        )
        return Ended(self._statuses[number], out, err)


def kbroker(*words: str, typed: str = "") -> None:
    command = [sys.executable, "-m", "kbroker", *words]
    subprocess.run(command, input=typed, text=True, stdout=subprocess.DEVNULL, check=True)


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """Start a broker with some records, and yield the paths that WORDS refers to."""
    folder = tmp_path_factory.mktemp("served")
    log_dir, file, seven = folder / "data", folder / "meta.properties", folder / "seven"
    file.write_text("version=1\n")
    seven.write_text("exit 7\n")
    (seed := folder / "seed").write_text('{"topic": "t", "value": "v"}\n')
    password = folder / "password"
    password.write_text("secret\n")
    (schema := folder / "count.avsc").write_text('"int"')
    settings = {"log.dirs": str(log_dir)}
    with (
        pytest.MonkeyPatch.context() as patch,
        broker(("orders:3",), settings, registry=True) as kafka,
    ):
        patch.setenv("SCHEMA_REGISTRY_URL", kafka.registry_url)
        kbroker("schemas", "register", "counts", str(schema))
        patch.setenv("KAFKA_BOOTSTRAP_SERVERS", kafka.bootstrap)
        kbroker("produce", "orders", typed="one\ntwo\n")
        yield {
            "log_dir": str(log_dir),
            "file": str(file),
            "seven": str(seven),
            "seed": str(seed),
            "schema": str(schema),
            "password": str(password),
        }


@pytest.fixture(scope="module")
def table(served: dict[str, str], tmp_path_factory: pytest.TempPathFactory) -> Table:
    made = Table(tmp_path_factory.mktemp("table"), served)
    for leaf in WORDS:
        for streams in (FINE, *UNWRITABLE, *OTHERS):
            made.add(leaf, None, streams)
    for leaf in READING:
        for streams in UNREADABLE:
            made.add(leaf, None, streams)
    for leaf in COMMON:
        for streams in (FINE, *ALL):
            made.add(leaf, MISTAKE, streams)
    for leaf in (*COMMON, *SERVERS):
        for streams in (FINE, *UNWRITABLE):
            made.add(leaf, HELP, streams)
    made.prepare()
    made.run()
    return made


@pytest.mark.slow
def test_every_command_exits_with_the_expected_status_and_no_traceback(
    served: dict[str, str], tmp_path: Path
) -> None:
    """Run only the cases with working streams."""
    assert set(every_leaf()) == {*WORDS, *CONTROL_WORDS, *SERVERS, *ELSEWHERE}
    short = Table(tmp_path, served)
    for leaf in WORDS:
        short.add(leaf, None, FINE)
    short.prepare()
    short.run()
    assert short.ended("run", None, FINE).status == 7
    for leaf in COMMON:
        ended = short.ended(leaf, None, FINE)
        assert ended.status == (ERROR if leaf in REFUSED else OK), (leaf, ended)
        assert "Traceback" not in ended.err, (leaf, ended)


@pytest.mark.slow
def test_every_control_command_works(monkeypatch, capfd):
    with started("serve", "--listen=127.0.0.1:0", "--control=0", SMALL) as variables:
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        rule, errors = None, {}
        for leaf, words in CONTROL_WORDS.items():
            status = main(f"{leaf} {words}".format(rule=rule).split())
            out, err = capfd.readouterr()
            if status != OK:
                errors[leaf] = err
            elif leaf == "control faults add":
                rule = json.loads(out)["id"]
    assert "holds no requests" in errors.pop("control faults release")
    assert "--check" in errors.pop("control findings")
    of_groups = ("redeliver", "evict", "delete-group", "occupy-group")
    for words in (*of_groups, "expire rebalance", "expire locks"):
        assert "nobody" in errors.pop(f"control {words}")
    assert "nobody" in errors.pop("wait reading")
    for verb in ("add", "list", "remove"):
        assert "SECURITY_DISABLED" in errors.pop(f"control acls {verb}")
    assert "no other node" in errors.pop("control faults isolate")
    assert "No other node" in errors.pop("control change-address")
    assert "no node 2" in errors.pop("control swap-addresses")
    for fault in ("refuse-logins", "untrusted-certificate"):
        assert "Start a secure broker" in errors.pop(f"control faults {fault}")
    assert errors == {}
    assert [node["state"] for node in json.loads(out)["nodes"]] == ["stopped"]


def expected(fine: Ended, streams: Streams) -> Ended:
    """Derive the result with these streams from the result with working streams."""
    state = streams.stdout
    if state is None or not fine.out:
        status, out, err = fine
    else:
        status, out, err = fine.status or UNREAD_STATUS, "", fine.err
        if state != UNREAD:
            status = ERROR
            err += f"kbroker: Cannot write the output: {REASONS[state]}.\n"
    return Ended(status, out, "" if streams.stderr else err)


@pytest.mark.full
@pytest.mark.parametrize("leaf", COMMON)
def test_every_command_handles_closed_full_and_broken_standard_streams(
    leaf: str, table: Table
) -> None:
    fine = table.ended(leaf, None, FINE)
    assert bool(fine.err) == (leaf in REFUSED), fine
    assert bool(fine.out) == (leaf not in SILENT | REFUSED), fine
    assert fine.status == (ERROR if leaf in REFUSED else OK), fine
    for streams in (*UNWRITABLE, *OTHERS):
        if leaf in READING and streams in OTHERS:
            fine = table.ended(leaf, None, Streams(stdin=streams.stdin))
        ended = table.ended(leaf, None, streams)
        wanted = expected(fine, streams)
        assert (ended.status, ended.err) == (wanted.status, wanted.err), streams
        assert bool(ended.out) == bool(wanted.out), streams


@pytest.mark.full
@pytest.mark.parametrize("leaf", COMMON)
def test_a_usage_error_exits_with_status_1_even_if_stderr_is_unusable(
    leaf: str, table: Table
) -> None:
    fine = table.ended(leaf, MISTAKE, FINE)
    assert fine.err.startswith("kbroker: ")
    assert (fine.status, fine.out) == (ERROR, "")
    for streams in ALL:
        assert table.ended(leaf, MISTAKE, streams) == expected(fine, streams), streams


@pytest.mark.full
@pytest.mark.parametrize("leaf", [*COMMON, *SERVERS])
def test_help_fails_cleanly_if_stdout_is_unwritable(leaf: str, table: Table) -> None:
    fine = table.ended(leaf, HELP, FINE)
    assert fine.out.startswith(f"usage: kbroker {leaf}")
    assert (fine.status, fine.err) == (OK, "")
    for streams in UNWRITABLE:
        assert table.ended(leaf, HELP, streams) == expected(fine, streams), streams


@pytest.mark.full
def test_produce_handles_closed_endless_and_empty_standard_input(table: Table) -> None:
    sent = "Nothing was sent.\n"
    wanted = {
        CLOSED: Ended(ERROR, "", f"kbroker: Standard input: Bad file descriptor. {sent}"),
        # Reading /dev/full gives endless zero bytes.
        FULL: Ended(ERROR, "", f"kbroker: Line 1 is longer than 67108864 bytes. {sent}"),
        UNREAD: Ended(OK, "", ""),
    }
    for streams in UNREADABLE:
        assert table.ended("produce", None, streams) == wanted[str(streams.stdin)]


@pytest.mark.full
def test_users_set_fails_without_a_password_on_standard_input(table: Table) -> None:
    for streams in UNREADABLE:
        status, out, err = table.ended("users set", None, streams)
        assert (status, out, err.count("\n")) == (ERROR, "", 1), err
        assert "password" in err


@pytest.mark.full
def test_kbroker_run_keeps_its_commands_status_with_unusable_standard_streams(table: Table) -> None:
    for streams in (FINE, *UNWRITABLE, *OTHERS):
        assert table.ended("run", None, streams) == Ended(7, "", ""), streams


# Interpreter startup and exit, which the forked cases above do not cover.


@pytest.fixture(scope="module")
def script(tmp_path_factory: pytest.TempPathFactory) -> str:
    """Write the launcher script that pip installs for the `kbroker` command."""
    path = tmp_path_factory.mktemp("bin") / "kbroker"
    path.write_text("import sys\nfrom kbroker.cli import main\nsys.exit(main())\n")
    return str(path)


@pytest.mark.slow
@pytest.mark.parametrize(("program", "unbuffered"), [("python -m kbroker", ""), ("kbroker", "1")])
def test_a_fresh_interpreter_exits_with_the_right_status_with_unusable_streams(
    program: str, unbuffered: str, script: str, served: dict[str, str]
) -> None:
    command = f"{sys.executable} {script if program == 'kbroker' else '-m kbroker'}"
    cannot = "kbroker: Cannot write the output: "
    lines = {
        f"{command} topics list >&-": f"{cannot}Bad file descriptor.\n1",
        f"{command} topics list >/dev/full": f"{cannot}No space left on device.\n1",
        f"{command} topics list | true": "141",
        f"{command} topics list >/dev/full 2>&1": "1",
        f"{command} topics list <&- >&- 2>&-": "1",
        f"{command} --help >&-": f"{cannot}Bad file descriptor.\n1",
        f"{command} --version | true": "141",
        f"{command} nope 2>&-": "1",
        f"{command} nope 2>/dev/full": "1",
        f"{command} nope >/dev/full 2>&1": "1",
        f"{command} produce orders <&-": (
            "kbroker: Standard input: Bad file descriptor. Nothing was sent.\n1"
        ),
        f"{command} produce orders </dev/null >&- 2>&-": "0",
        # The command of `kbroker run` inherits the original streams.
        f"{command} run -- sh -c 'test ! -e /proc/self/fd/1; exit $?' >&-": "0",
        f"{command} run -- {sys.executable} -c 'print(1); exit(7)' >&-": "7",
    }
    shells = {
        line: subprocess.Popen(
            ["bash", "-c", f"{line}; echo ${{PIPESTATUS[0]}}"],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env={**os.environ, "PYTHONUNBUFFERED": unbuffered},
        )
        for line in lines
    }
    for line, shell in shells.items():
        assert shell.communicate(timeout=TIMEOUT_S)[0].strip() == lines[line], line


# serve


SERVED_OVER = [
    Streams(*(state if number in which else None for number in range(3)))
    for state in STATES
    for which in ((0, 1), (2,), (0, 1, 2))
]


class Serving:
    """A `kbroker serve` process with the given stream states."""

    def __init__(self, streams: Streams, folder: Path) -> None:
        self.streams = streams
        self.log_dir = folder / "data"
        self.port = free_ports(1)[0]
        self._out, self._err = folder / "out", folder / "err"
        ends: list[int] = []
        redirections = []
        for number, (state, file) in enumerate(
            zip(streams, (Path(os.devnull), self._out, self._err), strict=True)
        ):
            sign = "<" if number == 0 else ">"
            where = {CLOSED: "&-", FULL: "/dev/full"}.get(state or "", str(file))
            if state == UNREAD:
                read, write = os.pipe()
                mine, gone = (read, write) if number == 0 else (write, read)
                os.close(gone)
                ends.append(mine)
                where = f"&{mine} {mine}>&-"
            redirections.append(f"{number}{sign}{where}")
        command = [sys.executable, "-m", "kbroker", "serve", "--data", str(self.log_dir)]
        command += ["--listen", f"127.0.0.1:{self.port}", "--topic", "t"]
        self.process = subprocess.Popen(
            ["bash", "-c", f'exec "$@" {" ".join(redirections)}', "sh", *command], pass_fds=ends
        )
        for end in ends:
            os.close(end)

    @property
    def ready(self) -> str:
        return f"ready: 127.0.0.1:{self.port}"

    def wait_until_served(self) -> None:
        for _ in attempts("the port is not served", interval_s=0.05):
            try:
                socket.create_connection(("127.0.0.1", self.port)).close()
                return
            except ConnectionRefusedError:
                assert self.process.poll() is None

    def descriptors(self) -> list[str]:
        return [os.readlink(f"/proc/{self.process.pid}/fd/{number}") for number in range(3)]

    def out(self) -> str:
        return self._out.read_text("utf-8")

    def err(self) -> str:
        return self._err.read_text("utf-8")


@pytest.fixture
def serving(tmp_path: Path) -> Iterator[list[Serving]]:
    """Start one broker for each combination of stream states."""
    started: list[Serving] = []
    try:
        for number, streams in enumerate(SERVED_OVER):
            folder = tmp_path / str(number)
            folder.mkdir()
            started.append(Serving(streams, folder))
        for each in started:
            each.wait_until_served()
        yield started
    finally:
        for each in started:
            each.process.kill()
            each.process.wait()


@pytest.mark.slow
def test_a_broker_serves_with_closed_full_or_broken_standard_streams(
    serving: list[Serving], tmp_path: Path
) -> None:
    lines = tmp_path / "lines"
    lines.write_text("a record\n")
    for each in serving:
        bootstrap = f"127.0.0.1:{each.port}"
        assert main(["produce", "t", "--bootstrap", bootstrap, "--file", str(lines)]) == 0
        for number, state in enumerate(each.streams):
            if state == CLOSED:  # otherwise a segment or a socket could get the number
                assert each.descriptors()[number] == os.devnull, each.streams
        each.process.send_signal(signal.SIGTERM)
    for each in serving:
        assert each.process.wait(TIMEOUT_S) == 0, each.streams
        written = b"".join(path.read_bytes() for path in each.log_dir.rglob("*") if path.is_file())
        assert b"a record" in written
        for printed in (b"ready:", b"SIGTERM", b"Traceback"):
            assert printed not in written, each.streams
        if each.streams.stdout is None:
            assert each.out() == each.ready + "\n"
        if each.streams.stderr is None:
            err = each.err()
            assert (each.ready in err) == (each.streams.stdout is not None), each.streams
            assert "received SIGTERM, stopping" in err
            assert "Traceback" not in err
            assert "Logging error" not in err
