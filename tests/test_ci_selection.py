"""The scripts in `.ci` together run every test once, and name only tests that exist."""

import re
import sys

import pytest

from . import ci_calls
from .ci_calls import DISK, ROOT, STEPS, is_below, parse_call, same_variant, selects
from .on_windows import SKIPPED

TEST_FILES = [
    path.relative_to(ROOT).as_posix()
    for top in ("tests", "compat")
    for path in (ROOT / top).rglob("test_*.py")
    if "node_modules" not in path.parts
]

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the bash of macOS is too old")


@pytest.fixture(scope="module")
def calls_of_run():
    return ci_calls.calls_of_run()


@pytest.fixture(scope="module")
def calls_of_full():
    return ci_calls.calls_of_full()


def plain(calls):
    """Return the calls with the usual release and disk. A test under the checker counts as run."""
    return [call for call in calls if call.variant.keys() <= {"kafka_check"}]


@pytest.mark.parametrize("marks", [(), ("slow",), ("full",), ("java",), ("random",)], ids=str)
def test_a_test_with_any_mark_in_any_file_runs_in_its_script_and_in_at_most_one_part(
    marks, calls_of_run, calls_of_full
):
    of_run, of_full = plain(calls_of_run), plain(calls_of_full)
    missed, doubled = [], []
    for file in TEST_FILES:
        parts = sum(selects(call, file, marks) for call in of_full)
        needs_part = "full" in marks or "random" in marks
        if parts > 1:
            doubled.append(file)
        if parts and (needs_part or is_below(file, ["tests/interop", "tests/bench"])):
            continue
        if needs_part or not any(selects(call, file, marks) for call in of_run):
            missed.append(file)
    assert len(TEST_FILES) > 500
    assert (missed, doubled) == ([], [])


@pytest.mark.parametrize(
    ("node_id", "options", "disk", "is_kept"),
    [
        ("tests/a/test_a.py::test_a", "", "", False),
        ("tests/a/test_a.py::test_a", "", "windows", True),
        ("tests/a/test_a.py::test_a", "--kafka 3.9", "", True),
        ("tests/a/test_a.py::test_a", "--kafka-check", "", True),
        ("tests/a/test_a.py::test_a", "--kills=9", "", True),
        ("tests/a/test_a.py::test_a", "--kafka-chaos 0", "", True),
        ("tests/a/test_a.py::test_a", "--bootstrap localhost:9092", "", True),
        ("tests/a/mutants.py::test_a", "", "", True),
        ("tests/ignored/test_a.py::test_a", "", "", True),
        ("tests/interop/a/test_a.py::test_a", "", "", True),
        ("tests/interop/b/test_a.py::test_a[two]", "", "", False),
        ("tests/interop/b/test_a.py::test_a[three]", "", "", True),
        ("compat/test_a.py::test_a[1]", "--kafka 3.9", "", False),
        ("compat/test_a.py::test_also", "--kafka 3.9", "", True),
    ],
)
def test_a_part_drops_a_test_only_if_ci_run_has_it_with_the_same_release_disk_and_options(
    node_id, options, disk, is_kept, monkeypatch
):
    calls = [
        parse_call(["--ignore=tests/ignored", "tests"]),
        parse_call(["-k", "one or two", "tests/interop/b"]),
        parse_call(["--kafka", "3.9", "compat/test_a.py::test_a"]),
    ]
    monkeypatch.setenv(DISK, disk)

    covering = [call for call in same_variant(calls, options.split()) if selects(call, node_id, ())]

    assert (covering == []) is is_kept


def test_ci_run_runs_every_step_and_no_part_has_the_name_of_one():
    run = (ROOT / ".ci/run").read_text()
    lists = re.findall(r"^(?:for step in|printf \S+) ([\w -]+)", run, re.M)
    assert sorted(" ".join(lists).split()) == sorted(STEPS)
    assert not {*STEPS} & {*re.findall(r"^part (\S+)", (ROOT / ".ci/parts").read_text(), re.M)}


def exists(node_id):
    path, _, test = node_id.partition("::")
    if not (ROOT / path).exists():
        return False
    return not test or f"def {test.partition('[')[0]}(" in (ROOT / path).read_text()


def paths_in_workflows():
    for workflow in (ROOT / ".github/workflows").iterdir():
        text = workflow.read_text().replace("\\", "/")
        for start, ends in re.findall(r"\s((?:tests|packaging|\.ci)/[\w/.-]*)(?:{(\S*)})?", text):
            yield from (start.rstrip(".") + end for end in ends.split(","))


def test_every_path_that_a_script_or_a_skip_list_names_exists(calls_of_run, calls_of_full):
    named = [each for call in calls_of_run + calls_of_full for each in call.paths + call.ignore]
    named += [*SKIPPED, *paths_in_workflows()]
    assert {"tests/sim", "tests/interop/streams", "tests/kbroker/local"} <= {*named}
    assert [each for each in named if not exists(each)] == []
