"""The defaults, exit statuses and versions that the manual states are those of the code."""

import json
import re
import tomllib
from http import HTTPStatus

import pytest

from kbroker.cli import COMPAT_ERROR_STATUS, ERROR_STATUS
from kbroker.cli.run import BROKER_FAILED_STATUS, CHECK_FAILED_STATUS
from kbroker.config.broker_values import BROKER_KEYS
from kbroker.config.topic import GROUP_KEYS, TOPIC_KEYS
from kbroker.drills.faults import fault
from kbroker.drills.options import BUDGET_S
from kbroker.drills.plan.waiting import PATIENCE_S
from kbroker.drills.run.results import results_command
from kbroker.drills.run.system import feeding, live_system, system_start
from kbroker.harness.control.operations.waits import TIMEOUT_S
from kbroker.harness.control.seed import read_seed
from tests.manual import (
    NUMBER,
    REWORDED,
    ROOT,
    SECONDS,
    blocks,
    found_in,
    number,
    prose,
    source,
    user_pages,
)

KEYS = BROKER_KEYS | TOPIC_KEYS | GROUP_KEYS
DURATION = rf"\b({NUMBER}) ({'|'.join(SECONDS)})s?\b"
DIFFERS = (
    "The manual and the code give different values, so correct the page. If the sentence is about "
    "something else, reword it or narrow this test's pattern."
)


def sentences():
    """Yield (page, sentence). A row of a table counts as a sentence."""
    for page, text in user_pages().items():
        for each in re.split(r"\n\n|\n(?=[|-])|(?<=\.)\s+(?=[A-Z`])", prose(text)):
            yield page, " ".join(each.split())


@pytest.mark.parametrize(
    ("subject", "default_s"),
    [
        (r"`--budget( SECONDS)?`(?<!beyond `--budget`)", BUDGET_S),
        (r"`--patience`(?! while)", PATIENCE_S),
        (r"(?i)\bwait\w*\b.*(timeout|times? out|timed out)|timeout.*what is missing", TIMEOUT_S),
        (r"^\| `--setup` \|", system_start.SETUP_S),
        (r"^\| `--results` \|", results_command.RESULTS_S),
        (r"^\| `--feed` \|", feeding.FEED_S),
        (r"SIGKILL.*SIGTERM|SIGTERM.*SIGKILL", live_system.GRACE_S),
        (r"^\|[^|]*`(down|record-down|delayed|rejection|node-crash)`", fault.OUTAGE_S),
        (r" retention.*default", TOPIC_KEYS["retention.ms"].default / 1000),
    ],
)
def test_a_sentence_on_a_time_limit_gives_its_default(subject, default_s):
    stated = [
        (page, sentence, {number(count) * SECONDS[unit] for count, unit in durations})
        for page, sentence in sentences()
        if (durations := re.findall(DURATION, sentence)) and re.search(subject, sentence)
    ]
    assert stated, REWORDED
    wrong = [(page, sentence) for page, sentence, times in stated if default_s not in times]
    assert wrong == [], DIFFERS


def test_a_default_that_follows_a_key_is_the_default_of_that_key():
    value = rf"({NUMBER}|`\w+`)(?: ({'|'.join(SECONDS)})s?)?"
    forms = (rf"\({value}(?: by default)?\)", rf"is {value} by default", rf"defaults to {value}")
    stated = [
        (page, *found)
        for page, sentence in sentences()
        for form in forms
        for found in re.findall(rf"`([a-z.]+)`\** {form}", sentence)
    ]
    for page, rows in found_in(user_pages(), r"(?s)\| key[^|]*\| default \|(.*?)\n\n"):
        pattern = rf"\n\| `([\w.]+)`[^|]*\| {value} \|"
        stated += [(page, *each) for each in re.findall(pattern, rows.replace("TYPE", "consumer"))]
    stated = [each for each in stated if each[1] in KEYS]
    assert len(stated) > 5, REWORDED
    for page, key, text, unit in stated:
        default = KEYS[key].default
        if text.startswith("`"):
            assert text.strip("`") == str(default).lower(), f"{page}, {key}: {DIFFERS}"
        else:
            factor = SECONDS[unit] * 1000 if unit else 1
            assert number(text) * factor == default, f"{page}, {key}: {DIFFERS}"


def test_every_exit_status_is_the_one_for_its_kind_of_failure():
    status = r"(?:[Ee]xit status (?:is |of )?|with (?:the )?status |exits? with )(\d+)\b"
    stated = [
        (page, sentence, int(each))
        for page, sentence in sentences()
        for each in re.findall(status, sentence)
        if int(each) < 256  # the others are statuses of HTTP
    ]
    assert len(stated) > 5, REWORDED
    for page, sentence, each in stated:
        if page == "docs/compat.md":
            expected = {0, 1, COMPAT_ERROR_STATUS}
        elif "unexpected exception" in sentence:
            expected = {BROKER_FAILED_STATUS}
        elif re.search(r"drill|`--check`|tests pass|after a failure", sentence):
            expected = {CHECK_FAILED_STATUS}
        elif re.search(r"times out|`--timeout`|start fails", sentence):
            expected = {ERROR_STATUS}
        else:
            expected = {0, ERROR_STATUS, CHECK_FAILED_STATUS}
        assert each in expected, f"{page}: {sentence}\n{DIFFERS}"


def test_the_control_page_gives_the_http_status_of_each_error():
    code = re.findall(r"\(\w+, HTTPStatus\.(\w+)\)", source("kbroker/services/web/control.py"))
    stated = re.findall(r"(?<![\d,])[45]\d\d\b", prose(user_pages()["docs/control.md"]))
    assert code, "The table of statuses has moved or changed its form. Update this test's pattern."
    assert {HTTPStatus[name] for name in code} <= set(map(int, stated)), "Add it to control.md."


def test_the_versions_to_install_are_those_of_the_project():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
    pythons = found_in(user_pages(), r"Python\s+(3\.\d+)\s+or\s+(?:newer|later)")
    assert {f">={version}" for _, version in pythons} == {project["requires-python"]}
    releases = found_in(user_pages(), r"kbroker(?:-[\w$-]+:|-|==)(\d+\.\d+\.\d+)")
    assert {version for _, version in releases} == {project["version"]}


def test_the_start_and_the_idle_memory_in_the_readme_are_those_of_the_benchmarks():
    readme, benchmarks = (user_pages()[each] for each in ("README.md", "docs/benchmarks.md"))
    cell = r" ([\d,.]+ [\w/]+)(?: \([^)]*\))? \|"  # a median and its unit, without the range
    rows = re.findall(rf"(?m)^\| ([^|]+) \| \d+ \|{cell}{cell}", benchmarks)
    measured = {title: (ours, theirs) for title, ours, theirs in rows}
    assert {"start to ready", "memory, idle"} <= measured.keys(), REWORDED
    starts = [f"{float(each.removesuffix(' s')):.1f} s" for each in measured["start to ready"]]
    opening = " ".join(prose(readme).partition("\n## ")[0].split())
    stated = re.findall(r"\d[\d,.]* (?:s|MB)\b", opening)
    # In any wording, kbroker's figure comes before Apache Kafka's.
    for figures, unit in ((starts, " s"), (list(measured["memory, idle"]), " MB")):
        assert [each for each in stated if each.endswith(unit)][:2] == figures, (
            "The README's opening must give these figures of benchmarks.md, with kbroker's first."
        )


def test_each_row_of_the_readmes_table_has_the_medians_of_one_benchmark_and_their_ratio():
    readme, benchmarks = (user_pages()[each] for each in ("README.md", "docs/benchmarks.md"))
    medians = re.sub(r" \([\d,.]+ to [\d,.]+\)", "", benchmarks)
    measured = [line.strip("| ").split(" | ")[2:] for line in medians.splitlines()]
    row = r"(?m)^\| ([^|]+) \| (\d[^|]+) \| (\d[^|]+) \| ([^|]+) \|$"
    for _, (title, ours, theirs, ratio) in found_in({"README.md": readme}, row):
        is_measured = any(cells[:1] == [ours] and theirs in cells[1:] for cells in measured)
        assert is_measured, f"{title}: benchmarks.md has no row with these figures."
        quotient = number(ours.split()[0]) / number(theirs.split()[0])
        assert abs(float(ratio) - quotient) < 0.01, f"{title}: correct the README's ratio."


def test_every_seed_file_in_the_manual_is_read(tmp_path):
    seeds = [
        code
        for text in user_pages().values()
        for code in blocks(text, "json")
        if code.startswith('{"topic"') and "{{" not in code and '"subject"' not in code
    ]
    assert seeds, REWORDED
    for code in seeds:
        (tmp_path / "seed.jsonl").write_text(code, "utf-8")
        read_seed(str(tmp_path / "seed.jsonl"))


def test_every_body_that_curl_sends_is_json():
    for _, body in found_in(user_pages(), r"-d '(\{.*\})'"):
        json.loads(body)
