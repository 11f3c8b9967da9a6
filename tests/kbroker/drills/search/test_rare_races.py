"""Drills of a real service whose harm comes once, or whose results vary by themselves."""

import json
import sys
from pathlib import Path

import pytest

from kbroker.testing import drill

pytest.importorskip("confluent_kafka")

pytestmark = pytest.mark.full


@pytest.fixture
def drilled(folder, tmp_path_factory):
    def run(habit, only=("fetch+short",), **options):
        order = {"topic": "orders", "value": '{"id": {{id}}}'}
        lines = [order | {"key": f"c{n % 4}-" + "{{round}}"} for n in range(28)]
        Path("seed.jsonl").write_text("".join(f"{json.dumps(each)}\n" for each in lines))
        marks = str(tmp_path_factory.mktemp("marks"))
        command = [sys.executable, str(Path(__file__).with_name("racer.py")), habit, marks]
        return drill(command, service=True, seed="seed.jsonl", only=only, patience=6, **options)

    return run


@pytest.mark.parametrize(
    ("habit", "harm"),
    [("does-not-add", "wrong"), ("swaps", "reordered"), ("loses-and-hangs", "lost")],
)
def test_harm_that_no_rerun_shows_fails_the_drill(drilled, habit, harm):
    report = drilled(habit, ordered=True)
    assert [(each.harm, each.example.failures) for each in report.bugs] == [(harm, 0)], str(report)
    assert not report.is_inconclusive


@pytest.mark.parametrize("is_shared", [False, True])
def test_a_loss_in_each_of_two_jobs_fails_or_is_inconclusive_if_they_share_a_file(
    drilled, is_shared
):
    shared = {"setup": "touch shared.db"} if is_shared else {}
    report = drilled("loses-in-each-job", ["slow-write", "fetch+short"], jobs=2, **shared)
    results = [each.result for each in report.drills[1:]]
    assert results.count("inconclusive" if is_shared else "failed") >= 2, str(report)
    assert (report.has_failed, report.is_inconclusive) == (True, is_shared)


@pytest.mark.parametrize("habit", ["stamps", "minute", "rare-field", "chance"])
def test_a_field_that_varies_with_time_or_chance_is_no_harm(drilled, habit):
    report = drilled(habit)
    assert not report.has_failed, str(report)
