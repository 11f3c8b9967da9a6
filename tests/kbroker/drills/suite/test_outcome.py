"""The result of one run, the choice of drills, and the order in which they run."""

import json
import os
import subprocess
from dataclasses import asdict, replace

import pytest
import trio

from kbroker.common.inputs import UserError
from kbroker.drills import runner
from kbroker.drills.commands import repeat_command
from kbroker.drills.options import Options
from kbroker.drills.own_findings import own_finding
from kbroker.drills.runner import chosen_drills, run_drills
from kbroker.drills.suite.outcome import (
    NOTHING_SEEN,
    NOTHING_SEEN_AGAIN,
    checker_findings,
    judge,
    why_impossible,
)
from kbroker.drills.suite.plans import BASELINE, DRILLS
from kbroker.drills.suite.runs import read_accounts
from kbroker.drills.timeline import MOMENTS_MAX
from kbroker.drills.wording import FAULTS_MAX, NO_LAST_ACCOUNT
from kbroker.harness.check.findings import CheckFinding
from kbroker.testing import InvalidArgument
from tests.kit.signals import needs_posix

OPTIONS = Options(command=["npm", "a test"], repeat=["kbroker", "drill", "--nodes", "3"])
EVICTION = DRILLS["eviction"]
COUNTS = ("clients", "records_produced", "records_fetched", "commits", "transactions")
TWICE = own_finding("stored-twice", "t-0 has it twice.", topic="t")
FAILED = own_finding("command-failed", "The tests failed with status 1.")


def account(*findings, unseen=(), **fields):
    return {
        "pid": 0,
        "is_final": True,
        "nodes": 3,
        "hits": 1,
        "is_reached": True,
        "seen": {name: int(name not in unseen) for name in COUNTS},
        "findings": [
            {k: v for k, v in asdict(each).items() if k in CheckFinding.__slots__}
            for each in findings
        ],
        "has_refusable_writes": True,
        "faults": [],
        "unchecked": [],
        "moments": [],
        "moment_count": 0,
    } | fields


def result_of(accounts, *findings, drill=EVICTION):
    return judge(OPTIONS, drill, accounts, findings, began_s=10.0, seconds=2.0, output="text")


IDLE = account(unseen=COUNTS[1:])
MISSED = account(is_reached=False)
WITH_FAULTS = account(faults=["g got offset 5 again", "other"])


@pytest.mark.parametrize(
    ("drill", "accounts", "findings", "expected", "reason"),
    [
        (EVICTION, [account()], [], "ok", ""),
        (EVICTION, [MISSED, account(), MISSED], [], "ok", ""),
        (EVICTION, [MISSED], [], "not reached", EVICTION.unreached),
        (EVICTION, [account(), account(is_final=False)], [], "ok", NO_LAST_ACCOUNT),
        (EVICTION, [account(), IDLE | {"is_final": False}], [], "ok", ""),
        (EVICTION, [IDLE], [], "not reached", NOTHING_SEEN_AGAIN),
        (BASELINE, [MISSED, IDLE], [], "ok", ""),
        (BASELINE, [IDLE], [], "not reached", NOTHING_SEEN),
        (
            BASELINE,
            [IDLE | {"is_reached": False}],
            [FAILED],
            "failed",
            "the tests failed with status 1",
        ),
        (
            EVICTION,
            [WITH_FAULTS],
            [FAILED],
            "failed",
            "the tests failed with status 1; g got offset 5 again",
        ),
        (EVICTION, [WITH_FAULTS], [TWICE, FAILED], "failed", "stored-twice: t-0 has it twice"),
        (
            EVICTION,
            [MISSED],
            [FAILED],
            "failed",
            "the drill's fault did not happen, but the tests failed with status 1",
        ),
        (
            EVICTION,
            [account()],
            [replace(FAILED, level="note"), TWICE],
            "failed",
            "stored-twice: t-0 has it twice",
        ),
        (
            EVICTION,
            [account()],
            [replace(TWICE, level="warning")],
            "ok",
            "stored-twice: t-0 has it twice",
        ),
        (EVICTION, [account()], [replace(TWICE, level="note")], "ok", ""),
    ],
)
def test_a_run_is_ok_only_if_its_fault_happened_without_an_error(
    drill, accounts, findings, expected, reason
):
    result = result_of(accounts, *findings, drill=drill)
    assert (result.result, result.reason) == (expected, reason)


@pytest.mark.parametrize(
    ("drill", "accounts", "found", "is_of_setup"),
    [
        (BASELINE, [IDLE], FAILED, True),
        (BASELINE, [IDLE, account()], FAILED, False),
        (BASELINE, [IDLE], TWICE, False),
        (EVICTION, [IDLE], FAILED, False),
    ],
)
def test_only_tests_that_fail_in_the_baseline_run_before_any_record_are_a_problem_of_the_setup(
    drill, accounts, found, is_of_setup
):
    (judged,) = result_of(accounts, found, drill=drill).findings
    assert judged.is_of_setup == is_of_setup


def test_a_result_describes_its_drill_and_how_to_repeat_it():
    result = result_of([account(unchecked=["a"]), account(unchecked=["a", "b"])])
    assert result.repeat == "kbroker drill --nodes 3 --only eviction -- npm 'a test'"
    assert (result.name, result.fault) == ("eviction", EVICTION.fault)
    assert result.questions == ["duplicates", "loss", "order"]
    assert (result.seconds, result.output, result.unchecked) == (2.0, "text", ["a", "b"])


@needs_posix("bash")
def test_a_shell_reads_the_command_that_repeats_a_drill_as_the_same_words():
    words = ["", "$HOME *", "it's", "import os\nprint('\\n\t1é')", "\udcff\u202e1"]
    command = repeat_command(Options(command=words, repeat=["printf", "%s\\0"]), "eviction")
    assert command.isprintable()
    printed = os.fsdecode(subprocess.check_output(["bash", "-c", command]))
    assert printed.split("\0") == ["--only", "eviction", "--", *words, ""]


def test_the_brokers_with_an_error_and_then_those_with_the_fault_come_first():
    accounts = [
        MISSED | {"faults": ["c", "a"]},
        account(faults=["b"]),
        account(TWICE, faults=["a"]),
    ]
    assert result_of(accounts).faults == ["a", "b", "c"]
    assert len(result_of([account(faults=list(map(str, range(99))))]).faults) == FAULTS_MAX


def test_the_timelines_of_all_brokers_are_merged_by_the_time_since_the_start():
    def with_moments(*times):
        moments = [[each, "write", "app", "text", "lost"] for each in times]
        return account(moments=moments, moment_count=len(times) + 1)

    result = result_of([with_moments(11.0, 13.0), with_moments(9.0, 12.0)])
    assert ([each.time for each in result.timeline], result.moments_left_out) == ([0, 1, 2, 3], 2)
    assert tuple(asdict(result.timeline[1]).values()) == (1, "write", "app", "text", "lost")
    result = result_of([with_moments(*range(MOMENTS_MAX)), with_moments(1)])
    assert (len(result.timeline), result.moments_left_out) == (MOMENTS_MAX, 3)


def test_findings_of_the_same_kind_are_counted_together_unless_they_are_allowed():
    other = replace(TWICE, topic="u")
    accounts = [account(TWICE, other), account(replace(TWICE, count=2, message="Later."))]
    assert checker_findings(OPTIONS, accounts) == [replace(TWICE, count=3), other]
    allowing = replace(
        OPTIONS, settings={"kbroker.check.allow": "eviction-loop, stored-twice:topic=t"}
    )
    assert checker_findings(allowing, accounts) == [other]
    allowing = replace(OPTIONS, settings={"kbroker.check.allow": "group=g"})
    assert checker_findings(allowing, [account(TWICE, replace(TWICE, group="g"))]) == [TWICE]


@pytest.mark.parametrize(
    ("drill", "baseline", "reason"),
    [
        ("lost-response", account(unseen=["records_produced"]), "nothing was produced"),
        ("refused-write", account(has_refusable_writes=True), None),
        ("refused-write", account(), None),
        (
            "refused-write",
            account(has_refusable_writes=False),
            "every write was idempotent, or had acks=0",
        ),
        ("short-fetch", account(unseen=["records_fetched"]), "nothing was fetched"),
        ("eviction", account(unseen=["commits", "transactions"]), "nothing was committed"),
        ("slow-commit", account(unseen=["commits"]), None),
        ("slow-commit", account(unseen=["transactions"]), None),
        ("aborted", account(unseen=["transactions"]), "no transaction was made"),
        ("fenced", account(unseen=["transactions"]), "no transaction was made"),
        ("lost-node", account(nodes=2), "it needs a cluster: add --nodes 3"),
        ("lost-node", account(), None),
        ("busy-coordinator", IDLE, "the baseline run used no broker"),
    ],
)
def test_the_baseline_run_shows_which_drills_cannot_be_reached(drill, baseline, reason):
    assert (
        why_impossible(
            DRILLS[drill], [IDLE | {"nodes": 1, "has_refusable_writes": False}, baseline]
        )
        == reason
    )


@pytest.fixture
def three_drills(monkeypatch):
    drills = {name: DRILLS[name] for name in ("lost-response", "eviction", "aborted")}
    monkeypatch.setattr(runner, "DRILLS", drills)


@pytest.mark.parametrize(
    ("only", "skip", "expected"),
    [
        ([], [], ["lost-response", "eviction", "aborted"]),
        ([], ["eviction", "zombie"], ["lost-response", "aborted"]),
        (["aborted", "eviction"], [], ["eviction", "aborted"]),
        (["aborted", "eviction"], ["aborted"], ["eviction"]),
        (["baseline"], [], []),
    ],
)
def test_drills_are_chosen_and_skipped_in_their_own_order(three_drills, only, skip, expected):
    assert [each.name for each in chosen_drills(only, skip)] == expected


@pytest.mark.parametrize(
    ("only", "skip", "message"),
    [
        (["evicton"], [], "Did you mean eviction"),
        ([], ["evicton"], "Did you mean eviction"),
        ([], ["baseline"], "cannot be skipped"),
        (["zombie"], [], "Add --service"),
        (["write+down"], [], "Add --service"),
    ],
)
def test_a_wrong_choice_of_drills_is_refused(three_drills, only, skip, message):
    with pytest.raises(InvalidArgument, match=message):
        chosen_drills(only, skip)


class Application:
    """Each drill takes a second less than the one before, and the first one fails."""

    def __init__(self, baseline, *findings):
        self._baseline, self._findings, self.runs = baseline, findings, []

    async def baseline(self):
        return result_of([self._baseline], *self._findings, drill=BASELINE), [self._baseline]

    async def run(self, drill):
        self.runs.append((drill.name, trio.current_time()))
        findings = [FAILED] if len(self.runs) == 1 else []
        await trio.sleep(10 - len(self.runs))
        return result_of([account()], *findings, drill=drill)


@pytest.mark.parametrize(
    ("jobs", "starts", "shown"), [(1, [0, 9, 17], [1, 2, 3]), (2, [0, 0, 8], [2, 1, 3])]
)
async def test_results_are_shown_as_they_come_and_reported_in_order(
    autojump_clock, three_drills, jobs, starts, shown
):
    application, results = Application(account()), []
    report = await run_drills(replace(OPTIONS, jobs=jobs), results.append, application)
    assert [at for _, at in application.runs] == starts
    assert [each.name for each in report.drills] == [
        "baseline",
        "lost-response",
        "eviction",
        "aborted",
    ]
    assert results == [report.drills[at] for at in (0, *shown)]
    assert (report.has_failed, report.command, report.is_service) == (True, OPTIONS.command, False)


async def test_nothing_runs_after_a_failed_baseline_run(three_drills):
    application = Application(account(), FAILED)
    report = await run_drills(OPTIONS, subject=application)
    assert ([each.result for each in report.drills], application.runs) == (["failed"], [])


async def test_no_drill_is_ok_after_a_baseline_run_that_saw_nothing(three_drills):
    application = Application(IDLE)
    report = await run_drills(OPTIONS, subject=application)
    assert ([each.result for each in report.drills], application.runs) == (["not reached"] * 4, [])
    assert (report.drills[1].reason, report.has_failed) == (
        "the baseline run used no broker",
        False,
    )


def test_the_report_of_a_broker_of_another_version_is_refused(tmp_path):
    (tmp_path / "a.json").write_text(json.dumps(account(failures=[])))
    assert len(read_accounts(str(tmp_path))) == 1
    (tmp_path / "b.json").write_text(json.dumps(account(failures=[], troubles=[])))
    with pytest.raises(UserError, match="Use the same version"):
        read_accounts(str(tmp_path))
