"""The matrix of `pytest compat --matrix`: its counts, its forms, and its checklist."""

import json
import re
import subprocess
import sys

import pytest

from kbroker.compat import plugin
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.compat.programs import IMPORT_ROOT
from kbroker.compat.reports import write_report
from kbroker.compat.reports.items import ITEMS
from kbroker.compat.reports.matrix import FAILED, NOT_JUDGED, PASSED, WHY_MAX, matrix_lines
from kbroker.compat.reports.text import as_summary

from .matrices import check, document_with


def written(document, path):
    assert write_report(document, path) is None
    return path.read_text()


def test_one_failed_test_fails_its_item_and_an_untested_item_has_no_verdict():
    document = document_with()
    rows = {row["item"]: row for row in document["items"]}
    assert {item: row["verdict"] for item, row in rows.items() if item in (5, 9, 10, 12, 13)} == {
        5: PASSED,
        9: FAILED,
        10: NOT_JUDGED,
        12: FAILED,
        13: NOT_JUDGED,
    }
    assert rows[9]["why"] == ["test_b: no <batch> came"]
    assert rows[10]["why"] == ["not judged: needs Java (1)"]
    clients = {row["client"]: row["verdict"] for row in document["clients"]}
    assert clients == {"java": FAILED, "librdkafka": PASSED}
    apis = {(row["api"], row["version"]): row["verdict"] for row in document["apis"]}
    assert apis == {("Fetch", 12): FAILED, ("Produce", 9): PASSED}


def test_failures_that_belong_to_no_checklist_item_are_also_reported(tmp_path):
    document = document_with(
        check(FAILED, "test_e", "no", client="aiokafka"), check(FAILED, "test_f", "never")
    )
    assert document["others"]["why"] == ["test_f: never"]
    assert {row["client"]: row["why"] for row in document["clients"]}["aiokafka"] == ["test_e: no"]
    files = [written(document, tmp_path / name) for name in ("matrix.md", "matrix.html")]
    for text in [as_summary(document), *files]:
        assert "test_e: no" in text
        assert "test_f: never" in text


def test_hundreds_of_failures_are_summarized_in_a_few_lines():
    failures = (check(FAILED, f"test_{number}", "x" * 999, {7}) for number in range(400))
    lines = matrix_lines(document_with(*failures))
    assert f"and {400 - WHY_MAX} more" in map(str.strip, lines)
    assert len(lines) < 80
    assert max(map(len, lines)) < 250


def test_the_matrix_is_written_as_json_html_and_markdown(tmp_path):
    document = document_with()
    assert json.loads(written(document, tmp_path / "matrix.json")) == document
    page = written(document, tmp_path / "matrix.html")
    assert "no &lt;batch&gt; came" in page
    assert not re.search(r"(?:src|href)=", page)  # needs nothing else
    markdown = written(document, tmp_path / "matrix.md")
    assert "| 9. a fetch from inside a batch returns the whole batch | failed | 1 | 1 |" in markdown
    assert r"no \<batch> came" in markdown


def test_the_json_keeps_the_keys_of_earlier_releases():
    document = document_with()
    assert (document["format"], document["broker"]) == (1, "broker:9092")
    assert (document["ended"], document["left_behind"]) == (None, [])
    counts = {"verdict", "passed", "failed", "not_judged", "why"}
    assert document["others"].keys() == counts
    assert document["items"][0].keys() == {"item", "title", *counts}
    assert document["clients"][0].keys() == {"client", *counts}
    assert document["apis"][0].keys() == {"api", "version", *counts}


def test_every_checklist_item_has_a_test():
    marked = set()
    for path in plugin.SUITE.glob("*/test_*.py"):
        for numbers in re.findall(r"mark\.item\(([\d, ]+)\)", path.read_text()):
            marked |= {int(number) for number in numbers.split(",")}
    assert marked == ITEMS.keys()


TESTS = """
import pytest

@pytest.fixture
def bad_setup():
    raise OSError("in setup")

@pytest.fixture
def bad_teardown():
    yield
    raise OSError("in teardown")

@pytest.mark.item(1)
def test_passes(asked_versions):
    asked_versions.add((1, 12))

@pytest.mark.item(2)
def test_setup(bad_setup):
    pass

@pytest.mark.item(3)
def test_teardown(bad_teardown):
    pass

@pytest.mark.item(4)
@pytest.mark.xfail
def test_expected():
    assert 1 == 2

@pytest.mark.parametrize("client", ["aiokafka"])
def test_skips(client):
    pytest.skip("not today")
"""


AFTER_A_RESPONSE = """
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse, MetadataResponseTopic

def test_fails(pytestconfig):
    response = MetadataResponse(topics=[MetadataResponseTopic(name="payroll")])
    pytestconfig.option.connector.latest = MetadataRequest(topics=None), 1, response
    raise OSError("it broke")
"""


def session(folder, *words, tests=TESTS):
    """Run pytest on two folders that use the suite's fixtures, and on one that does not."""
    fixtures = f"from {plugin.__package__}.fixtures import *"
    files = {"one/conftest.py": fixtures, "two/conftest.py": fixtures, "two/test_two.py": tests}
    files["other/test_other.py"] = "def test_a(request): assert len(request.fixturenames) == 1"
    for name, text in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)
    command = [sys.executable, "-m", "pytest", "-p", "kbroker.pytest_plugin", *words]
    command += ["--disable-plugin-autoload", "--import-mode=importlib", f"--rootdir={folder}"]
    command += [folder / name for name in ("one", "two", "other")]
    return subprocess.run(
        command, cwd=IMPORT_ROOT, capture_output=True, text=True, timeout=TIMEOUT_S
    )


def test_a_session_reports_whatever_pytest_counts_as_a_failure(tmp_path):
    done = session(tmp_path, f"--matrix={tmp_path / 'matrix.json'}")
    assert "3 passed, 1 skipped, 1 xfailed, 2 errors" in done.stdout
    assert "test_teardown: OSError: in teardown" in done.stdout
    document = json.loads((tmp_path / "matrix.json").read_text())
    assert [row["verdict"] for row in document["items"][:5]] == [PASSED, *[FAILED] * 3, NOT_JUDGED]
    assert [(row["api"], row["version"]) for row in document["apis"]] == [("Fetch", 12)]
    assert [row["why"] for row in document["clients"]] == [["not judged: not today (1)"]]
    assert len(document["checks"]) == 5


def test_the_report_of_a_session_leaves_out_responses_which_may_name_foreign_topics(tmp_path):
    session(tmp_path, f"--matrix={tmp_path / 'matrix.json'}", tests=AFTER_A_RESPONSE)
    report = (tmp_path / "matrix.json").read_text()
    assert "it broke" in json.loads(report)["findings"][0]["example"]["failure"]
    assert "payroll" not in report


def test_a_session_whose_tests_pass_fails_if_it_cannot_write_the_matrix(tmp_path):
    (tmp_path / "matrix.md").mkdir()
    done = session(tmp_path, f"--matrix={tmp_path / 'matrix.md'}", tests="def test_a(): pass")
    assert "2 passed" in done.stdout
    assert "--matrix: " in done.stdout
    assert done.returncode == pytest.ExitCode.USAGE_ERROR


def test_a_matrix_of_an_unknown_form_is_refused_before_any_test_runs(tmp_path):
    done = session(tmp_path, "--matrix=matrix.csv")
    assert done.returncode == pytest.ExitCode.USAGE_ERROR
    assert "must end in" in done.stderr


def test_a_matrix_is_refused_if_the_tests_would_run_in_other_processes(tmp_path):
    done = session(tmp_path, "-p", "xdist.plugin", "-n2", f"--matrix={tmp_path / 'matrix.json'}")
    assert done.returncode == pytest.ExitCode.USAGE_ERROR
    assert "Leave out -n" in done.stderr


STOPPING = """
import pytest

@pytest.mark.client("java")
@pytest.mark.parametrize("client", ["aiokafka"])
def test_passes(client):
    pass

def test_stops():
    raise {}

def test_is_not_reached():
    pass
"""


def test_the_report_of_an_interrupted_session_says_that_it_is_incomplete(tmp_path):
    path = tmp_path / "matrix.json"
    session(tmp_path, f"--matrix={path}", tests=STOPPING.format("KeyboardInterrupt"))
    document = json.loads(path.read_text())
    assert (document["status"], document["ended"]) == (2, "pytest stopped after 1 of 3 tests")
    assert (document["broker"], document["reference"][:13]) == ("kbroker", "Apache Kafka ")
    assert [row["client"] for row in document["clients"]] == ["java"]


def test_a_refused_connection_stops_only_a_session_with_bootstrap(tmp_path):
    path = tmp_path / "matrix.json"
    session(tmp_path, f"--matrix={path}", tests=STOPPING.format("ConnectionRefusedError"))
    document = json.loads(path.read_text())
    assert (document["ended"], len(document["checks"])) == (None, 3)
    (finding,) = document["findings"]
    assert finding["example"]["failure"].startswith("ConnectionRefusedError\n")
