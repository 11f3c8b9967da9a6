"""A command that cannot start fails the run, but is not listed as a bug."""

import json
import sys

import pytest

from kbroker.cli import main
from kbroker.drills.reports.files import json_text, junit_text
from kbroker.drills.reports.page import html_text
from kbroker.drills.reports.text import brief, details
from kbroker.drills.wording import SETUP_TITLE
from tests.kit.signals import needs_posix

from .reports.outcomes import drill, finding, report

NO_MODULE = [sys.executable, "-m", "no_such_module"]
SYSTEM = f"""
seed = "seed.jsonl"
[services.orders]
command = {json.dumps(NO_MODULE)}
[services.payments]
command = ["sleep", "600"]
"""
SERVICE = ["--service", "--seed", "seed.jsonl"]


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


@needs_posix("a drill of a service")
@pytest.mark.parametrize(
    ("words", "error"),
    [
        (["--", *NO_MODULE], "No module named no_such_module"),
        slow([*SERVICE, "--", *NO_MODULE], "No module named no_such_module"),
        slow([*SERVICE, "--", "sh", "-c", "no-such-program"], "status 127"),
        slow([*SERVICE, "--feed", "false", "--", *NO_MODULE], "No module named no_such_module"),
        slow(["--options", "system.toml"], "No module named no_such_module"),
    ],
)
def test_a_command_that_cannot_start_is_no_bug(tmp_path, monkeypatch, capsys, words, error):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "seed.jsonl").write_text('{"topic": "orders", "value": "v"}')
    (tmp_path / "system.toml").write_text(SYSTEM)
    assert main(["drill", "--json", "report.json", *words]) == 65
    out = capsys.readouterr().out
    assert [each in out for each in (SETUP_TITLE, error)] == [True, True], out
    assert [each for each in ("Bug 1", "foreground", "accepted") if each in out] == []
    found = json.loads((tmp_path / "report.json").read_text())
    assert (found["bugs"], found["drills"][0]["result"]) == ([], "failed")


STARTS_ONCE = """
import os
from kafka import KafkaConsumer, KafkaProducer

open("state", "x").close()
servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
producer = KafkaProducer(bootstrap_servers=servers)
consumer = KafkaConsumer(
    "orders", bootstrap_servers=servers, group_id="g", auto_offset_reset="earliest"
)
for record in consumer:
    producer.send("results", record.value).get()
    consumer.commit()
"""


@pytest.mark.slow
@needs_posix("a drill of a service")
def test_a_service_that_fails_at_its_second_start_has_a_bug(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "seed.jsonl").write_text('{"topic": "orders", "value": "v"}')
    assert main(["drill", *SERVICE, "--", sys.executable, "-c", STARTS_ONCE]) == 65
    out = capsys.readouterr().out
    assert [each in out for each in ("Bug 1", "FileExists", SETUP_TITLE)] == [True, True, False], (
        out
    )


@pytest.mark.parametrize("form", [brief, details, html_text, junit_text])
def test_each_report_shows_the_failed_start_before_the_bugs_of_other_services(form):
    errors = finding("command-failed", is_of_setup=True), finding("stored-twice")
    outcome = report(drill("baseline", *errors, output="the last words"), is_service=True)
    text = form(outcome)
    assert "the last words" in text[text.index(SETUP_TITLE) : text.index("Bug 1 of 1")]
    assert [each["harm"] for each in json.loads(json_text(outcome))["bugs"]] == ["duplicated"]
