"""With --start, the suite owns the broker's process, names what crashes it, and restarts it."""

import shlex
import signal
import socket
import sys
from pathlib import Path

import pytest

from kbroker.compat.brokers import Address
from kbroker.compat.command import starting
from kbroker.compat.command.crashes import Crash, signature
from kbroker.compat.fatal import Fatal
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import until

from .running import checks, compat, names_on, started

PYTHON = shlex.quote(sys.executable)
KBROKER = f"{PYTHON} -m kbroker serve --listen {{host}}:{{port}} --data {{data}}"
FATAL, OTHER = "fetch.offsets/Fetch/v12", "api_versions.cluster/DescribeCluster/v1"
BOTH = checks("fetch.offsets", OTHER)
PREPARED = "behaviour.groups/test_every_heartbeat_version_succeeds_for_a_stable_member"
KEEPS_DATA = "behaviour.restarts/test_the_broker_keeps_data_across_a_restart"


@pytest.fixture
def proxy(broker):
    """Provide the command of a broker that crashes at Fetch v12."""
    program = shlex.quote(str(Path(__file__).with_name("crashing_proxy.py")))
    return f"{PYTHON} -I {program} {{port}} {broker.port} 1 12"


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", int(port))) == 0


def test_a_crash_is_one_cause_with_its_request_and_the_run_goes_on(broker, proxy, tmp_path):
    names = names_on(broker)
    proxy = f"mkdir {{data}}/lock && {proxy}"  # each new process gets an empty directory
    ended = compat(tmp_path, "", "--start", proxy, *BOTH, "--write-baseline=known.toml")
    assert (ended.status, ended.different, ended.outcomes()[OTHER][0]) == (1, [FATAL], "equal")
    (finding,) = ended.report["findings"]
    example = finding["example"]
    assert (example["api"], example["version"], bool(example["request"])) == ("Fetch", 12, True)
    assert "status 3" in example["failure"]
    assert "panic: index out of range" in example["failure"]
    assert "\n    | panic: index out of range\n    | main.serve(" in ended.out
    assert shlex.split(finding["repeat"])[2:5] == ["--start", proxy, "--as"]
    assert FATAL in (tmp_path / "known.toml").read_text()
    assert (ended.report["left_behind"], names_on(broker)) == ([], names)
    assert not is_listening(ended.report["target"].split(":")[1])


def test_a_request_that_many_tests_prepare_with_is_one_cause_and_is_not_sent_again(proxy, tmp_path):
    proxy = proxy.replace(" 1 12", " 9 -1")
    words = "--start", proxy, "--at-once=2", "--write-baseline=known.toml"
    ended = compat(tmp_path, "", *words, *checks(PREPARED, "group_offsets.committed"))
    (finding,) = ended.report["findings"]
    assert finding["example"]["api"] == "OffsetFetch"
    # Further crashes show that the version does not matter, and neither do the other fields.
    assert ended.err.count("The broker fails in") <= 3
    outcomes = [outcome for name, outcome in ended.outcomes().items() if PREPARED in name]
    assert outcomes.count(("equal", "")) >= len(outcomes) - 2 > 2
    # In another run, another check is the first to send it.
    other = checks("behaviour.groups/test_a_member_without_a_common_protocol_is_refused")
    assert compat(tmp_path, "", "--start", proxy, "--baseline=known.toml", *other).status == 0


@pytest.mark.full
def test_a_crash_that_does_not_recur_is_reported_and_blames_no_check(proxy, tmp_path):
    ended = compat(tmp_path, "", "--start", f"{proxy} crashed", *BOTH)
    (crash,) = (one for one in ended.report["findings"] if "crashes" in one["title"])
    assert (ended.status, list(crash["steps"])) == (1, ["run"])
    assert "fetch.offsets" in crash["example"]["failure"]
    assert "--check" not in crash["repeat"]


@pytest.mark.full
def test_a_hang_is_blamed_on_the_first_request_without_a_response(proxy, tmp_path):
    ended = compat(tmp_path, "", "--start", f"HANG=1 {proxy}", *BOTH, "--request-timeout=5")
    assert (ended.different, ended.report["left_behind"]) == ([FATAL], [])


@pytest.mark.full
def test_checks_are_repeated_after_the_broker_has_stalled_while_probes_succeed(proxy, tmp_path):
    tests = checks("behaviour.fetch/test_every_fetch_version_returns_the_records")
    words = "--start", f"STALL=1 {proxy.replace(' 1 12', ' 1 4')}", "--request-timeout=5"
    ended = compat(tmp_path, "", *words, "--at-once=2", *tests)
    assert ended.different == ["run"]
    assert ended.report["totals"]["equal"] >= len(ended.report["checks"]) - 4


def test_a_skipped_check_is_not_sent_even_by_the_rest_of_its_scenario(proxy, tmp_path):
    words = *checks("fetch.offsets/Fetch/v4", OTHER), "--skip=*/Fetch/v12"
    ended = compat(tmp_path, "", "--start", proxy, *words)
    assert ended.outcomes() == {
        "fetch.offsets/Fetch/v4": ("not judged", "left out by --skip */Fetch/v12"),
        OTHER: ("equal", ""),
    }


def test_a_cause_shows_what_the_broker_printed_meanwhile_and_the_log_is_kept(proxy, tmp_path):
    why = "fetch.go:12: <closing>"
    command = f"echo up with password=x1; CLOSE={shlex.quote(why)} {proxy}"
    test = "behaviour.fetch/test_every_fetch_version_returns_the_records[12]"
    for check in (FATAL, test):
        ended = compat(tmp_path, "", "--start", command, "--report=page.html", *checks(check))
        assert {tuple(one["example"]["output"]) for one in ended.report["findings"]} == {(why,)}
        assert f"\n    | {why}\n" in ended.out
        assert "fetch.go:12: &lt;closing&gt;</pre>" in (tmp_path / "page.html").read_text()
        assert "The broker's output is in report.broker.log." in ended.out
        log = (tmp_path / "report.broker.log").read_text()
        assert log.startswith(f"up with password=[hidden]\n{why}\n")


def test_a_command_that_ends_at_once_is_reported_with_its_output(tmp_path):
    ended = compat(tmp_path, "", "--start", "echo no {port} {such}; exit 7")
    assert (ended.status, "exits with status 7" in ended.report["ended"]) == (2, True)
    assert ended.report["ended"].endswith(" {such}")


def test_both_ends_of_a_long_output_are_shown_line_by_line_if_the_broker_does_not_start(tmp_path):
    ended = compat(tmp_path, "", "--start", "echo unknown flag; seq 5000; exit 2 # {port}")
    assert "\n    | unknown flag\n    | 1\n" in ended.out
    assert ended.out.endswith("\n    | 4999\n    | 5000\n")


def test_nothing_starts_without_an_address_or_at_one_that_is_in_use(broker, tmp_path):
    assert "needs {port}" in compat(tmp_path, "", "--start", "touch ran").err
    ended = compat(tmp_path, broker.bootstrap, "--start", "touch ran")
    assert "another process listens" in ended.report["ended"]
    assert (broker.running, (tmp_path / "ran").exists()) == (True, False)


def test_a_clean_stop_waits_for_the_children_of_the_shell(proxy, tmp_path):
    slow = f"(trap 'sleep 0.3; touch {{data}}/flushed' TERM; {proxy}); true"
    broker = starting.StartedBroker(slow, Address(*free_ports(1)), tmp_path)
    broker.start(print)
    assert broker.stop(signal.SIGTERM, print)
    assert (tmp_path / "data" / "flushed").exists()


@pytest.mark.parametrize("move", ["setpgid(0, 0)", "setsid()"], ids=["timeout", "setsid"])
def test_a_broker_that_a_wrapper_moves_to_another_process_group_is_ended(proxy, tmp_path, move):
    wrapper = f"import os, sys; os.{move}; os.execvp(sys.argv[1], sys.argv[1:])"
    address = Address(*free_ports(1))
    broker = starting.StartedBroker(f"{PYTHON} -c '{wrapper}' {proxy}; true", address, tmp_path)
    broker.start(print)
    assert (broker.stop(signal.SIGTERM, print), is_listening(address.port)) == (True, False)


def test_a_broker_that_ignores_sigterm_is_killed(proxy, tmp_path, monkeypatch):
    monkeypatch.setattr(starting, "STOP_TIMEOUT_S", 0)
    broker = starting.StartedBroker(f"trap '' TERM; {proxy}", Address(*free_ports(1)), tmp_path)
    broker.start(print)
    assert (broker.stop(signal.SIGTERM, print), broker.exit) == (False, "dies of SIGKILL")


@pytest.mark.full
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_the_broker_ends_with_the_command(tmp_path, number):
    (port,) = free_ports(1)
    with started(
        tmp_path,
        f"127.0.0.1:{port}",
        "--start",
        f"timeout 600 {KBROKER}; true",
        TMPDIR=str(tmp_path),
    ) as running:
        until(lambda: is_listening(port))
        running.process.send_signal(number)
        running.ended()
    until(lambda: not is_listening(port))


@pytest.mark.full
def test_a_broker_that_does_not_start_again_is_one_cause(proxy, tmp_path):
    command = f"mkdir {{data}}/lock && {proxy}"
    ended = compat(tmp_path, "", "--start", command, "--area=restarts")
    (finding,) = ended.report["findings"]
    assert "does not start again after SIGTERM" in finding["example"]["failure"]
    assert (ended.status, ended.report["left_behind"]) == (1, [])


@pytest.mark.full
def test_a_broker_that_keeps_its_data_passes_every_test_of_restarts(tmp_path):
    ended = compat(tmp_path, "", "--start", KBROKER, "--area=restarts")
    assert (ended.status, set(ended.outcomes().values())) == (0, {("equal", "")})


@pytest.mark.full
def test_a_broker_that_keeps_nothing_is_one_cause(tmp_path):
    words = "--start", f"{KBROKER}/$$", "--area=restarts", "--request-timeout=900", "--timeout=100"
    ended = compat(tmp_path, "", *words)
    assert ended.different == [f"{KEEPS_DATA}[SIGTERM]", f"{KEEPS_DATA}[SIGKILL]"]
    assert (len(ended.report["findings"]), ended.report["totals"]["equal"]) == (1, 0)


def test_two_python_tracebacks_are_told_apart_by_their_innermost_calls():
    def trace(function, topic):
        calls = [f'  File "a.py", line 1, in {name}\n    go()' for name in [*"abcdefgh", function]]
        return "\n".join(["Traceback (most recent call last):", *calls, f"KeyError: {topic}"])

    first = signature(trace("fetch", "one"))
    assert signature(trace("fetch", "other")) == first != signature(trace("commit", "one"))


def test_crashes_are_alike_only_with_the_same_trace_and_no_other_api():
    def crash(trace, api):
        return Crash("a", [*trace], api and Fatal(api, frozenset()))

    others = ("x", "Fetch"), ("x", None), ("y", "Fetch"), ("x", "Produce")
    assert [crash("x", "Fetch").is_like(crash(*one)) for one in others] == [1, 1, 0, 0]
    assert not crash("", None).is_like(crash("", None))
