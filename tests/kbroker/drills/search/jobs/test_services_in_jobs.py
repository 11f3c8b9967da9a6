"""Drills real processes without --jobs."""

import sys
from pathlib import Path

import pytest

from kbroker.drills.search import baseline_run, drilled
from kbroker.system.usage import Observer, portable
from kbroker.system.usage.interface import Machine
from kbroker.testing import drill

pytest.importorskip("confluent_kafka")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")]

BILLING = [sys.executable, str(Path(__file__).parents[1] / "billing.py"), "file"]
OWN_FOLDER = {
    "command": ["sh", "-c", 'cd "$HOME_OF_JOB" && exec "$@"', "sh", *BILLING],
    "env": {"HOME_OF_JOB": "job-{job}"},
    "setup": "rm -rf job-{job} && mkdir job-{job}",
    "results": "cat job-{job}/invoices.txt",
}
# The options look separate, but the service also writes to a file that they do not name.
HIDDEN_FILE = OWN_FOLDER | {
    "command": ["sh", "-c", ': >lock; exec "$@"', "sh", *OWN_FOLDER["command"]]
}


@pytest.mark.parametrize(
    ("options", "folders"), [(OWN_FOLDER, ["job-1", "job-2"]), (HIDDEN_FILE, ["job-1"])]
)
@pytest.mark.parametrize("observer", [Observer, portable.Observer], ids=["native", "psutil"])
def test_a_service_gets_several_jobs_only_if_it_shares_no_file(
    folder, monkeypatch, options, folders, observer
):
    monkeypatch.setattr("kbroker.drills.run.services.resource_usage.Observer", observer)
    monkeypatch.setattr(baseline_run, "this_machine", lambda: Machine(64, 1 << 40))
    only = ["crash-before-commit", "fetch+lost-response"]
    report = drill(service=True, seed="seed.jsonl", only=only, **options)
    assert [each.result for each in report.drills] == ["ok"] * 3
    assert sorted(each.name for each in folder.glob("job-[12]")) == folders


@pytest.mark.parametrize(("options", "is_separate"), [(OWN_FOLDER, True), (HIDDEN_FILE, False)])
def test_a_service_is_watched_for_shared_files_even_if_the_user_sets_the_jobs(
    folder, monkeypatch, options, is_separate
):
    async def run_baseline(*arguments):
        verdict, system = await baseline_run.baseline_run(*arguments)
        seen.append((system.seems_separate, system.options.jobs))
        return verdict, system

    seen = []
    monkeypatch.setattr(drilled, "baseline_run", run_baseline)
    drill(service=True, seed="seed.jsonl", only=["baseline"], jobs=2, **options)
    assert seen == [(is_separate, 2)]
