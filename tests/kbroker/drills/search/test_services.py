"""Drills real processes."""

# needs: timeout

import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import until
from kbroker.drills.wording import confirmation_of
from kbroker.testing import BrokerFailed, drill
from tests.kit.processes import WITH_ENVIRONMENT, processes, processes_with

pytest.importorskip("confluent_kafka")

BILLING = [sys.executable, str(Path(__file__).with_name("billing.py"))]
IN_A_FILE = {"setup": "rm -f invoices.txt", "results": "cat invoices.txt"}


@pytest.fixture
def drilled(tmp_path, monkeypatch):
    """Return a function that drills the service with these flags, and gives the results by name."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MARK", str(tmp_path))

    def run(flags, *only, command=BILLING, more=(), **options):
        orders = [{"key": f"c{n % 3}", "value": json.dumps({"id": n})} for n in range(15)]
        lines = [*more, *({"topic": "orders"} | each for each in [{"partitions": 2}, *orders])]
        text = "".join(f"{json.dumps(each)}\r\n" for each in lines)
        Path("seed.jsonl").write_bytes(text.encode("utf-8-sig"))
        words = [*command, *flags.split()]
        report = drill(words, service=True, seed="seed.jsonl", only=only or ["baseline"], **options)
        return {each.name: each for each in report.drills}

    yield run
    monkeypatch.delenv("MARK")  # or ps would find itself
    assert not processes_with(f"MARK={tmp_path}")


def assert_all_ok(results):
    assert not [(each.name, each.reason) for each in results.values() if each.result != "ok"]


def rules(result):
    return [each.rule for each in result.findings if each.level != "note"]


def blows(result):
    return [each.text.split()[0] for each in result.timeline if each.text.startswith("SIG")]


@pytest.mark.slow
def test_a_correct_service_gets_the_signals_of_each_drill_in_several_jobs_and_passes(drilled):
    results = drilled("kip-848", "crash-at-work", "deployment", "zombie", ordered=True, jobs=3)
    assert_all_ok(results)
    assert [each.name for each in results.values() if rules(each)] == []
    assert results["baseline"].records_per_second > 0
    assert results["crash-at-work"].faults[0] == "instance 1 got SIGKILL"
    assert [each.name for each in results["crash-at-work"].scenarios] == ["write+sigkill"]
    assert blows(results["deployment"]) == ["SIGTERM"]
    assert blows(results["zombie"]) == ["SIGSTOP", "SIGCONT", "SIGTERM"]


def test_a_service_that_exits_at_its_start_fails_the_baseline_run_and_nothing_else_runs(drilled):
    (baseline,) = drilled("", "zombie", command=["sh", "-c", "echo no database; exit 3"]).values()
    assert baseline.result == "failed"
    assert baseline.reason == "the service never read orders. It exited with status 3: no database"


def test_a_setup_that_fails_is_an_error(drilled):
    with pytest.raises(BrokerFailed, match="--setup exited with status 4: denied"):
        drilled("", setup="echo denied >&2; exit 4")


@pytest.mark.slow
@pytest.mark.parametrize("which", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_a_signal_to_kbroker_leaves_neither_a_frozen_service_nor_its_setup(tmp_path, which):
    (tmp_path / "seed.jsonl").write_text('{"topic": "orders", "value": "v"}')
    words = [sys.executable, "-m", "kbroker", "drill", "--service", "--seed", "seed.jsonl"]
    words += ["--setup", "sleep 600 &", "--", "sh", "-c", "sleep 600 & kill -s STOP 0"]
    mark, environment = f"MARK={tmp_path}", os.environ | {"MARK": str(tmp_path)}

    def is_frozen_and_guarded():
        own = [each for each in processes(WITH_ENVIRONMENT) if f" {mark} " in f"{each.command} "]
        guards = sum("kbroker-guard" in each.command for each in own)
        return guards == 2 and any("T" in each.state for each in own)

    with subprocess.Popen(words, cwd=tmp_path, env=environment, process_group=0) as process:
        try:
            until(is_frozen_and_guarded)
        finally:
            os.killpg(process.pid, which)  # to the whole group, as a terminal does
    assert process.returncode == (-which if which == signal.SIGKILL else 128 + which)
    until(lambda: not processes_with(mark))


@pytest.mark.full
def test_output_that_is_not_flushed_before_the_commit_is_lost(drilled):
    lost = drilled("no-flush", "crash-during-write")["crash-during-write"].findings[0]
    assert (lost.rule, lost.level) == ("lost", "error")
    assert "flush" in lost.fix


@pytest.mark.full
def test_a_loss_that_does_not_recur_fails_and_the_report_says_so(drilled):
    result = drilled("race", "idle+sigkill", patience=8)["idle+sigkill"]
    assert (result.result, rules(result), result.failures) == ("failed", ["lost"], 0)
    assert "did not recur in 3 reruns" in confirmation_of(result)


@pytest.mark.full
def test_a_result_that_is_later_than_a_rerun_waits_is_no_loss(drilled):
    result = drilled("race late", "idle+sigkill")["idle+sigkill"]
    assert (result.result, rules(result), Path("raced").exists()) == ("ok", [], True)


@pytest.mark.full
def test_transactions_give_exactly_once_through_crashes_and_a_zombie(drilled):
    names = ("crash-during-write", "crash-at-work", "zombie")
    assert_all_ok(drilled("transactions", *names, expect="exactly-once", ordered=True))


@pytest.mark.full
@pytest.mark.skipif(not shutil.which("timeout"), reason="needs timeout")
def test_a_faulty_service_in_its_own_process_group_is_killed_and_fails(drilled):
    script = ["sh", "-c", 'timeout 600 "$@"; exit', "script", *BILLING]
    results = drilled(
        "commit-first file", "commit+sigkill", command=script, patience=4, **IN_A_FILE
    )
    assert rules(results["commit+sigkill"])[:1] == ["lost"]


@pytest.mark.full
def test_a_service_at_latest_behind_a_wrapper_gets_the_seed_and_sigterm(drilled):
    wrapper = ["sh", "-c", '"$@"; exit', "wrapper", *BILLING]
    names = ("deployment", "short-fetch")
    assert_all_ok(drilled("latest", *names, command=wrapper, expect="exactly-once"))


@pytest.mark.full
def test_a_service_at_latest_without_commits_skips_what_it_had_in_hand(drilled):
    lost = drilled("latest no-commit", "crash-during-write")["crash-during-write"].findings[0]
    assert "starts at the end of its partitions" in lost.cause


@pytest.mark.full
def test_a_service_that_commits_but_seeks_to_the_end_passes_once_it_resumes_at_its_commits(drilled):
    scenario = "crash-during-write"
    lost = drilled("seek-end", scenario, patience=4)[scenario].findings[0]
    assert (lost.id, "a seek to the end" in lost.fix) == ("latest-despite-commits", True)
    assert_all_ok(drilled("", scenario))


@pytest.mark.full
def test_automatic_commits_are_waited_for_where_a_drill_needs_them(drilled):
    assert_all_ok(drilled("auto-commit", "crash-after-commit", "slow-commit"))


@pytest.mark.full
def test_a_crash_after_a_commit_is_not_reached_if_the_service_never_commits(drilled):
    results = drilled("no-commit", "crash-after-commit")
    assert [each.result for each in results.values()] == ["ok", "not reached"]


@pytest.mark.full
def test_a_second_instance_on_the_same_port_is_not_reached(drilled):
    (port,) = free_ports(1)
    _, *others = drilled(str(port), "second-instance", "zombie").values()
    for each in others:
        assert each.result == "not reached"
        assert "Address already in use" in each.reason


@pytest.mark.full
def test_a_second_instance_with_the_same_static_id_is_not_reached(drilled):
    results = drilled("static", "crash-at-work", "second-instance")
    assert [each.result for each in results.values()] == ["ok", "ok", "not reached"]
    assert "group.instance.id the-one" in results["second-instance"].reason


@pytest.mark.full
def test_an_empty_value_that_ends_the_service_is_only_a_warning(drilled):
    result = drilled("fragile", "empty-value")["empty-value"]
    assert (result.result, result.has_warning, rules(result)[0]) == ("ok", True, "stuck")


@pytest.mark.full
def test_a_service_that_drops_the_batch_of_a_bad_record_fails(drilled):
    result = drilled("drop-batch", "unreadable-record", patience=4)["unreadable-record"]
    assert (result.result, rules(result)) == ("failed", ["lost"])
    assert "skips other records too" in result.findings[0].cause


@pytest.mark.full
def test_a_service_that_commits_by_a_slow_timer_is_not_said_to_commit_nothing(drilled):
    result = drilled("auto-commit slow-timer", "idle+sigkill")["idle+sigkill"]
    assert (result.result, rules(result)) == ("ok", [])
    assert [each.rule for each in result.findings] == ["duplicated"]


@pytest.mark.full
def test_a_backlog_is_drained_and_has_a_rate(drilled):
    backlog = drilled("file", "backlog", expect="exactly-once", **IN_A_FILE)["backlog"]
    assert (backlog.result, backlog.findings) == ("ok", [])
    assert backlog.records_per_second > 0
    assert len(Path("invoices.txt").read_text().splitlines()) == 1500


@pytest.mark.full
def test_a_time_in_the_results_is_masked_unless_the_identity_is_named(drilled):
    results = drilled("stamped", "crash-before-commit")
    assert_all_ok(results)
    assert "the field at of invoices" in results["baseline"].unchecked[0]
    assert_all_ok(drilled("stamped", "crash-before-commit", identify=["order"]))


@pytest.mark.full
def test_records_of_the_seed_in_the_output_topic_are_no_results(drilled):
    old = [{"topic": "invoices", "value": "old"}]
    (found,) = drilled("file", more=old)["baseline"].findings
    assert "had no result" in found.message


@pytest.mark.full
def test_a_service_at_latest_skips_the_input_that_comes_while_it_is_evicted(drilled):
    result = drilled("latest", "early-eviction")["early-eviction"]
    assert result.result == "failed"
    assert "lost" in rules(result)


@pytest.mark.full
def test_a_consumer_that_is_replaced_without_leaving_its_group_is_not_stuck(drilled):
    result = drilled("replace", "denied-fetch")["denied-fetch"]
    assert (result.result, rules(result)) == ("ok", [])
    assert any("gone without leaving" in each.text for each in result.timeline)


@pytest.mark.slow
def test_a_service_that_reads_its_broker_from_a_file_gets_that_from_a_template(drilled):
    Path("broker.txt.in").write_text("{bootstrap}")
    reading = ["sh", "-c", 'KAFKA_BOOTSTRAP_SERVERS=$(cat broker.txt) exec "$@"', "sh", *BILLING]
    (baseline,) = drilled("", command=reading, templates=["broker.txt.in"]).values()
    assert (baseline.result, baseline.reason) == ("ok", "15 records gave 15 results in invoices")
    assert "--template broker.txt.in" in baseline.repeat
