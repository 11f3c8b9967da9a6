"""`kbroker drill`: its options, output, files and exit status."""

import io
import json
import logging
import os
import shlex
import signal
import subprocess
import sys
from dataclasses import replace
from xml.etree import ElementTree

import pytest

from kbroker.cli import drill, main
from kbroker.cli.shared.streams.progress import steps
from kbroker.compat.kit.waiting import comes_to, until
from kbroker.drills.commands import repeat_command
from kbroker.drills.example import FILES, write_example
from kbroker.drills.report_types import DrillReport
from kbroker.drills.suite.plans import DRILLS
from kbroker.system.commands import quote
from tests.kbroker.drills.reports import outcomes
from tests.kit.processes import processes_with, python
from tests.kit.signals import APART, IS_WINDOWS, needs_posix, send

OF_A_SERVICE = needs_posix("a drill of a service")


@pytest.fixture
def options_of(monkeypatch):
    """Return a function that gives the options for a command line, without running anything."""

    async def run_drills(options, show, **_):
        given.append(options)
        return DrillReport(command=options.command, is_service=False, drills=[])

    def parse(*words):
        assert main(["drill", *words]) == 0
        return given.pop()

    given = []
    monkeypatch.setattr(drill, "run_drills", run_drills)
    monkeypatch.setattr(drill, "details", lambda *_: "")
    return parse


def test_the_list_has_the_chosen_drills_with_their_faults(capsys):
    assert (
        main(
            [
                "drill",
                "--list",
                "--only",
                "fenced, eviction",
                "--only",
                "aborted",
                "--skip",
                "aborted",
            ]
        )
        == 0
    )
    assert capsys.readouterr().out.splitlines() == [
        f"eviction  {DRILLS['eviction'].fault}",
        f"fenced    {DRILLS['fenced'].fault}",
    ]


@OF_A_SERVICE
def test_all_options_arrive_and_are_in_the_command_that_repeats_a_drill(options_of, tmp_path):
    (seed := tmp_path / "seed").write_text('{"topic": "s", "value": "v"}')
    kept = (
        "--timeout 5 --service --setup c --results d --expect exactly-once --ordered "
        "--identify e,f --signal-command {signal} --patience 6 --nodes 3 --listen 127.0.0.2:7000 "
        "--metrics 0 --topic t:2 --as 4.3 --allow stored-twice --set k=1 --seed"
    )
    dropped = ["--only", "eviction", "--skip", "fenced", "--json", str(tmp_path / "out")]
    got = options_of(*kept.split(), str(seed), *dropped, "--", "npm", "--only")

    assert (got.command, got.only, got.skip) == (["npm", "--only"], ["eviction"], ["fenced"])
    assert (got.timeout_s, got.is_service, got.setup, got.results) == (5, True, "c", "d")
    assert (got.expect, got.is_ordered, got.identify) == ("exactly-once", True, ["e", "f"])
    assert (got.signal_command, got.patience_s, got.has_metrics) == ("{signal}", 6, True)
    assert (got.nodes, got.host, got.port) == (3, "127.0.0.2", 7000)
    assert got.settings == {
        "kbroker.check.allow": "stored-twice",
        "k": "1",
        "kbroker.release": "4.3",
    }
    assert ([each.name for each in got.seed.topics], list(got.seed.records)) == (["t", "s"], ["s"])
    again = options_of(*got.repeat[2:], "--", "x")
    assert (again.repeat, again.settings, again.only, again.skip) == (
        got.repeat,
        got.settings,
        [],
        [],
    )
    assert len(got.repeat) == 2 + len(kept.split()) + 1 + 2  # --identify is there twice


@OF_A_SERVICE
def test_the_options_of_a_search_arrive_and_all_but_its_limits_are_repeated(options_of):
    got = options_of(
        *shlex.split("--service --link db=localhost:5432 --env 'URL=pg://{db}/a b' --feed post"),
        *shlex.split("--input a,b --ignore 'log-*' --budget 20 --fail-on warning"),
        *shlex.split("--order 0 --shard 2/8 -- x"),
    )
    for each in (got, options_of(*got.repeat[2:], "--", "x")):
        assert (each.links, each.env) == ({"db": ("localhost", 5432)}, {"URL": "pg://{db}/a b"})
        assert (each.inputs, each.ignore) == (["a", "b"], ["log-*"])
        assert (each.feed, each.fail_on) == ("post", "warning")
    assert (got.budget_s, got.order, got.shard) == (20, 0, (2, 8))
    assert {"--budget", "--order", "--shard"}.isdisjoint(got.repeat)


@pytest.mark.parametrize(("given", "end"), [([], ""), (["--"], ""), (["--", "y"], " -- y")])
def test_a_command_from_the_options_file_is_not_repeated(options_of, tmp_path, given, end):
    (path := tmp_path / "drill.toml").write_text('command = "x"')
    got = options_of("--options", str(path), *given)
    assert (
        repeat_command(got, "baseline")
        == f"kbroker drill --options {quote(str(path))} --only baseline{end}"
    )


def test_the_list_of_a_service_describes_a_scenario_on_a_link(capsys):
    words = "drill --list --service --link db=localhost:5432 --only db.2+reset"
    assert main(words.split()) == 0
    assert capsys.readouterr().out.startswith("db.2+reset  Call 2 to db loses its connection")


def test_a_single_broker_listens_on_the_port_and_jobs_are_not_repeated(options_of):
    assert options_of("--port", "7000", "x").settings == {
        "listeners": "PLAINTEXT://127.0.0.1:7000",
        "kbroker.ipv6.loopback.listeners": "PLAINTEXT",
    }
    got = options_of("--jobs", "2", "x")
    assert (got.jobs, got.repeat, got.expect) == (2, ["kbroker", "drill"], "at-least-once")
    assert list(options_of("--only", "baseline", "x").only) == ["baseline"]


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--", "No command was given"),
        ("--only evicton true", "Did you mean eviction"),
        ("--only calm true", "Unknown drill 'calm'. Use one of: baseline, lost-response"),
        pytest.param("--service --list --only calm", "Name baseline, a", marks=OF_A_SERVICE),
        ("--skip baseline true", "The baseline run cannot be skipped"),
        ("--list --skip baseline", "The baseline run cannot be skipped"),
        ("--ordered true", "Add --service"),
        pytest.param(
            "--service --signal-command kill true",
            "--signal-command must contain",
            marks=OF_A_SERVICE,
        ),
        pytest.param("--service --only db.1+reset true", "db.1+reset", marks=OF_A_SERVICE),
        pytest.param("--service true", "needs records to work on", marks=OF_A_SERVICE),
        ("--json /no/such/file true", "--json /no/such/file: cannot write"),
        ("--report / true", "--report /: cannot write"),
        ("--json same --junit ./same true", "a file of their own"),
        ("--jobs 2 --registry 127.0.0.1:7000 true", "Use --registry 0"),
        ("--jobs 2 --control 127.0.0.1:7000 true", "Use --control 0"),
        ("--allow stored-twise true", "Did you mean stored-twice"),
        ("--nodes 3 --set node.id=1 true", "cannot be set for a whole cluster"),
        ("/no/such", "Cannot run /no/such"),
    ],
)
def test_a_wrong_command_line_is_one_sentence_and_runs_nothing(capsys, words, message):
    assert main(["drill", *words.split()]) == 1
    out, err = capsys.readouterr()
    assert (out, err.count("\n")) == ("", 1)
    assert message in err


def test_free_ports_go_with_jobs(options_of):
    words = "--jobs 2 --registry 0 --metrics 127.0.0.1:0 --listen 127.0.0.1:0 x"
    assert options_of(*words.split()).jobs == 2


def test_the_failures_are_explained_even_if_a_file_can_no_longer_be_written(capsys, tmp_path):
    (folder := tmp_path / "target").mkdir()
    assert (
        main(["drill", f"--report={folder}/a", *python(f"os.rmdir({str(folder)!r}); exit(1)")]) == 1
    )
    out, err = capsys.readouterr()
    assert ("Rerun it" in out, "No such file" in err) == (True, True)
    assert "HTML report:" not in out


@pytest.mark.parametrize(("others", "status"), [([], 1), ([outcomes.drill("eviction")], 0)])
def test_a_budget_without_time_for_any_drill_is_an_error(monkeypatch, capsys, others, status):
    async def run_drills(*_, **__):
        drills = [outcomes.drill("baseline"), outcomes.missed("zombie"), *others]
        return DrillReport(
            command=["true"], is_service=True, drills=drills, untried=["write+freeze"]
        )

    monkeypatch.setattr(drill, "run_drills", run_drills)
    assert main(["drill", "--", "true"]) == status
    out = capsys.readouterr().out
    assert ("FAILED: the run ended before" in out, "raise --budget" in out) == (bool(status), True)


@pytest.mark.parametrize(
    ("words", "drills", "error"),
    [
        ("--budget 0 --shard 1/8", [], ""),
        ("--budget 0 --shard 1/8", [outcomes.missed("rebalance")], ""),
        ("--budget 1 --shard 1/8", [], "raise --budget"),
        ("--budget 0", [outcomes.missed("rebalance")], "FAILED: the run ended before any"),
    ],
)
@OF_A_SERVICE
def test_only_a_shard_without_a_search_may_pass_without_reaching_a_drill(
    monkeypatch, capsys, words, drills, error
):
    async def run_drills(options, *_, **__):
        report = outcomes.report(outcomes.drill("baseline"), *drills, untried=["write+freeze"])
        return replace(
            report,
            shard=options.shard and str(options.shard),
            order=7 if options.search_s else None,
        )

    monkeypatch.setattr(drill, "run_drills", run_drills)
    assert main(["drill", "--service", *words.split(), "--", "true"]) == bool(error)
    assert error in capsys.readouterr().out


def test_the_brokers_warnings_end_with_the_baseline_run_and_its_errors_do_not(monkeypatch, caplog):
    async def run_drills(options, show, **_):
        log.warning("first")
        show(outcomes.drill("baseline"))
        log.warning("second")
        log.error("third")
        return outcomes.report()

    log = logging.getLogger("kbroker.controller.active")
    monkeypatch.setattr(drill, "run_drills", run_drills)
    main(["drill", "true"])
    log.warning("fourth")
    assert caplog.messages == ["first", "third", "fourth"]


def test_a_failure_has_status_65_and_is_in_all_three_files(capsys, tmp_path):
    files = [f"--{name}={tmp_path}/{name}" for name in ("json", "junit", "report")]
    assert (
        main(["drill", *files, "--", *python("os.write(1, 'thé reason'.encode()); exit(1)")]) == 65
    )
    out = capsys.readouterr().out
    assert out.split()[:2] == ["baseline", "FAILED"]
    assert "thé reason" in out
    assert (out.splitlines()[-1], "--report" in out) == (f"HTML report: {tmp_path}/report", False)
    (baseline,) = json.loads((tmp_path / "json").read_bytes())["drills"]
    assert (baseline["name"], baseline["result"], len(baseline["findings"])) == (
        "baseline",
        "failed",
        1,
    )
    assert len(ElementTree.parse(tmp_path / "junit").findall(".//failure")) == 1
    assert "<html" in (tmp_path / "report").read_text("utf-8")


def test_a_suite_that_uses_no_broker_gets_status_1_and_no_ok(capsys):
    assert main(["drill", "--only", "eviction", *python("")]) == 1
    baseline, eviction, *_ = capsys.readouterr().out.splitlines()
    assert "not reached: WARNING" in baseline
    assert "not reached" in eviction


@needs_posix("sh")
def test_the_suite_finds_the_http_services(capsys):
    script = (
        'echo "$KBROKER_CONTROL_URL $KBROKER_METRICS_URL"; "$0" -m kbroker control status; exit 1'
    )
    main(["drill", "--control", "0", "--metrics", "0", "--", "sh", "-c", script, sys.executable])
    out = capsys.readouterr().out
    assert "/metrics" in out
    assert '"running"' in out


@pytest.mark.slow
@pytest.mark.parametrize(
    "number", [signal.SIGINT, pytest.param(signal.SIGTERM, marks=needs_posix("SIGTERM"))]
)
def test_a_signal_leaves_no_process_and_no_file(tmp_path, number):
    (temporary := tmp_path / "tmp").mkdir()
    child = python("import time; open('up', 'w').close(); time.sleep(300)")
    words = [
        sys.executable,
        "-m",
        "kbroker",
        "drill",
        *python(f"import subprocess as s; s.run({child})"),
    ]
    environment = os.environ | {"TMPDIR": str(temporary)}
    with subprocess.Popen(words, cwd=tmp_path, env=environment, **APART) as process:
        try:
            until((tmp_path / "up").exists)
        finally:
            send(process, number)
    assert (process.returncode, list(temporary.iterdir())) == (128 + number, [])
    comes_to(lambda: processes_with(f"TMPDIR={temporary}"), [])


@pytest.mark.slow
@pytest.mark.parametrize("runs", [0, 1], ids=["in the baseline run", "in a drill"])
@needs_posix("sh")
def test_after_a_signal_the_reports_of_a_suite_have_what_is_known(tmp_path, runs):
    pytest.importorskip("confluent_kafka")
    script = f"echo >>runs; [ $(wc -l <runs) -le {runs} ] || {{ touch up; sleep 300; }}"
    script += '; "$0" -c "$1"'
    test = "import confluent_kafka as k, os; servers = os.environ['KAFKA_BOOTSTRAP_SERVERS']\n"
    test += "p = k.Producer({'bootstrap.servers': servers}); p.produce('orders', b'a'); p.flush()"
    words = [sys.executable, "-m", "kbroker", "drill", "--json=out", "--topic=orders:1"]
    words += ["--only=short-outage", "sh", "-c", script, sys.executable, test]
    with subprocess.Popen(words, cwd=tmp_path) as process:
        try:
            until((tmp_path / "up").exists)
        finally:
            process.terminate()
    report = json.loads((tmp_path / "out").read_text("utf-8"))
    assert (process.returncode, report["interrupted_by"]) == (128 + signal.SIGTERM, "SIGTERM")
    assert [each["result"] for each in report["drills"]] == [*["ok"] * runs, "not reached"]
    assert report["drills"][-1]["reason"] == "the run was interrupted by SIGTERM"


# Sends itself SIGTERM after the last verdict, or while it writes the JSON.
LATE_SIGNAL = """
import signal, sys
from kbroker.cli import drill, main
from kbroker.drills.report_types import DrillReport

async def run_drills(options, show, interruption, **_):
    with interruption.scope():
        report = DrillReport(command=options.command, is_service=False, drills=[])
    if sys.argv[1] == "verdict":
        signal.raise_signal(signal.SIGTERM)
    return report

drill.run_drills, to_json = run_drills, drill._FILES["json"]
if sys.argv[1] == "json":
    drill._FILES["json"] = lambda report: signal.raise_signal(signal.SIGTERM) or to_json(report)
sys.exit(main(["drill", "--json=out", "true"]))
"""


@pytest.mark.slow
@pytest.mark.parametrize("moment", ["verdict", "json"])
@needs_posix("SIGTERM")
def test_a_signal_after_the_last_verdict_leaves_the_reports_and_the_status(tmp_path, moment):
    done = subprocess.run([*python(LATE_SIGNAL), moment], cwd=tmp_path, capture_output=True)
    assert (done.returncode, done.stderr) == (0, b"")
    assert json.loads((tmp_path / "out").read_text("utf-8"))["command"] == ["true"]
    assert done.stdout.strip()


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", [["drill", "--only", "baseline"], ["run"]], ids=["drill", "run"]
)
@needs_posix("nohup")
def test_under_nohup_kbroker_and_its_command_go_on_after_sighup(command, tmp_path):
    script = "touch up; until [ -e go-on ]; do sleep 0.01; done; kill -HUP $$"
    words = ["nohup", sys.executable, "-m", "kbroker", *command, "sh", "-c", script]
    with subprocess.Popen(words, cwd=tmp_path, stdout=subprocess.DEVNULL) as process:
        try:
            until((tmp_path / "up").exists)
            process.send_signal(signal.SIGHUP)
        finally:
            (tmp_path / "go-on").touch()
    assert process.returncode == 0


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ('command = ["sh", "-c", "exit 1", "hunter2"]', []),
        ("", ["--", "sh", "-c", "echo $1; exit 1", "--password", "hunter2"]),
        ("", ["--set", "ssl.key.password=hunter2", "--", "false"]),
    ],
)
@needs_posix("sh")
def test_a_password_is_in_none_of_the_three_files(tmp_path, text, words):
    (tmp_path / "drill.toml").write_text(text, "utf-8")
    names = ("json", "junit", "report")
    files = [f"--{name}={tmp_path}/{name}" for name in names]
    assert main(["drill", *files, f"--options={tmp_path}/drill.toml", *words]) == 65
    assert [each for each in names if "hunter2" in (tmp_path / each).read_text("utf-8")] == []


@pytest.mark.parametrize(("only", "count"), [([], 0), (["--only", "zombie"], 1)])
@OF_A_SERVICE
def test_a_drill_that_cannot_apply_to_a_service_has_a_line_only_if_it_was_chosen(
    monkeypatch, capsys, only, count
):
    async def run_drills(options, show, **_):
        drills = [outcomes.drill("baseline"), outcomes.missed("zombie")]
        for each in drills:
            show(each)
        return outcomes.report(*drills, is_service=True)

    monkeypatch.setattr(drill, "run_drills", run_drills)
    main(["drill", "--service", *only, "--", "true"])
    lines = capsys.readouterr().out.splitlines()
    assert sum(each.startswith("zombie") for each in lines) == count
    assert '  - "Fault of zombie": no transaction was made. Choose other scenarios.' in lines


@pytest.mark.parametrize("is_terminal", [False, True])
def test_the_progress_bar_counts_the_runs_only_on_a_terminal(monkeypatch, is_terminal):
    screen = io.StringIO()
    screen.isatty = lambda: is_terminal
    monkeypatch.setattr(sys, "stderr", screen)
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("COLUMNS", "80")
    with steps("baseline run") as bar:
        bar.count("drills", 1, 3)
        bar.remark("[/no markup] " + "a long remark " * 9 + "ends")
        with bar.hidden():
            before = screen.getvalue()
        assert "\x1b[1A" not in screen.getvalue()[len(before) :].partition("1/3")[0]  # cursor up
    assert ("ends" in before) == is_terminal
    assert ("1/3" in screen.getvalue()) == bool(screen.getvalue()) == is_terminal


@pytest.mark.parametrize(
    ("is_terminal", "words", "has_lines"),
    [(True, [], False), (True, ["--verbose"], True), (False, [], True)],
)
def test_a_terminal_gets_the_line_of_each_drill_only_on_request(
    monkeypatch, is_terminal, words, has_lines
):
    async def run_drills(options, show, **_):
        options.on_long_work("One job.")
        options.on_long_work(long)
        drills = [outcomes.drill("baseline"), outcomes.drill("zombie", lost)]
        for each in drills:
            show(each)
        options.on_suspicion("Suspected in x: records are lost.")
        options.on_long_work("Still trying.")
        assert "--verbose" not in options.repeat
        return outcomes.report(*drills)

    long = " ".join(["sentence"] * 12)
    lost = outcomes.finding("lost", message=long)
    monkeypatch.setenv("COLUMNS", "80")
    out, err = io.StringIO(), io.StringIO()
    out.isatty = err.isatty = lambda: is_terminal
    monkeypatch.setattr(sys, "stdout", out)
    monkeypatch.setattr(sys, "stderr", err)
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setattr(drill, "run_drills", run_drills)
    assert main(["drill", *words, "true"]) == 65
    assert out.getvalue().startswith("baseline " if has_lines else "Bug 1 of 1: records are lost\n")
    assert (long in out.getvalue()) == (long in err.getvalue()) == (not is_terminal)
    assert "One job.\n" in err.getvalue()
    assert "Suspected in x: records are lost.\n" in err.getvalue()
    assert ("1 failed. Still trying." in err.getvalue()) == (not has_lines)


def test_a_password_of_the_environment_is_in_no_output(monkeypatch, capsys, tmp_path):
    monkeypatch.setenv("DB_PASSWORD", "s3cr3t-of-ada")
    files = [f"--{name}={tmp_path}/{name}" for name in ("json", "junit", "report")]
    command = python("print('login with', os.environ['DB_PASSWORD']); exit(1)")
    assert main(["drill", *files, "--", *command]) == 65
    for text in (capsys.readouterr().out, *(e.read_text("utf-8") for e in tmp_path.iterdir())):
        assert ("login with [hidden]" in text, "s3cr3t" in text) == (True, False)


def test_the_example_is_written_once_and_later_changes_to_it_stay(tmp_path):
    assert write_example(tmp_path / "a") == list(FILES)
    (tmp_path / "a" / "billing.py").write_text("changed")
    (tmp_path / "a" / "drill.toml").unlink()
    assert write_example(tmp_path / "a") == ["drill.toml"]
    assert (tmp_path / "a" / "billing.py").read_text("utf-8") == "changed"


@OF_A_SERVICE
def test_the_example_takes_no_other_command(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    assert main(["drill", "--example", "--", "true"]) != 0
    assert ("its own options" in capsys.readouterr().err, [*tmp_path.iterdir()]) == (True, [])


@pytest.mark.skipif(not IS_WINDOWS, reason="other systems have signals")
@pytest.mark.parametrize(
    "words", ["drill --service x", "drill --example", "compat --bootstrap=a:1"]
)
def test_on_windows_what_needs_signals_is_refused(words, capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    assert main(words.split()) != 0
    assert "signals, which Windows lacks" in capsys.readouterr().err
    assert list(tmp_path.iterdir()) == []
