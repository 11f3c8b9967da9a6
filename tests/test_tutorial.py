"""The README's first command and the tutorial do what their pages say."""

import re
from concurrent.futures import ThreadPoolExecutor
from textwrap import indent

import pytest

from kbroker.compat.kit.ports import free_ports
from kbroker.drills.accepting.tables import REASON
from kbroker.drills.example import FOLDER, write_example
from tests.kit.signals import needs_posix
from tests.manual import blocks, pages
from tests.tutorial import ROOT, commands, first_bug, shell, with_fix


@needs_posix("bash")
def test_the_first_command_reads_back_the_record_that_it_wrote():
    install, script = commands("README.md")["start"].split("\n", 1)  # .ci/run also installs
    assert "pip install" in install
    done = shell(script, ROOT)
    assert (done.returncode, done.stdout, done.stderr) == (0, "b'tea'\n", "")


@needs_posix("bash")
def test_the_pytest_example_causes_no_warning_and_a_users_own_is_shown(tmp_path):
    (example,) = blocks(pages()["README.md"], "python")
    own = "import warnings\ndef test_own(kafka): warnings.warn('my own', DeprecationWarning)\n"
    (tmp_path / "test_orders.py").write_text(example + own, "utf-8")
    shown = shell("python -X dev -m pytest -q", tmp_path).stdout  # also with ResourceWarning
    assert "DeprecationWarning: my own" in shown
    assert "\n2 passed, 1 warning in " in shown


def test_the_home_page_has_the_first_command_of_the_readme():
    assert commands("docs/README.md")["start"] == commands("README.md")["start"]


def with_free_ports(script):
    """Return the tour's commands with free ports in place of the fixed ones."""
    (port,) = free_ports(1)
    address = r"export KAFKA_BOOTSTRAP_SERVERS=127\.0\.0\.1:9092,\S+"
    script, count = re.subn(
        rf"(kbroker cluster start .*)--port 9092(.*)\n{address}",
        r"KAFKA_BOOTSTRAP_SERVERS=$(\1--port 0\2 | sed -n 's/^ready: //p')",
        script,
    )
    assert count == 1
    return script.replace("9092", str(port))


@pytest.mark.slow
@needs_posix("bash")
def test_the_tour_loses_no_record_when_it_kills_a_node(tmp_path):
    try:
        done = shell(with_free_ports("".join(commands("docs/tour.md").values())), tmp_path)
    finally:
        shell("kbroker stop --data data || true; kbroker stop --data cluster", tmp_path)
    assert done.returncode == 0, done.stderr
    assert re.search(r"^b'(tea|coffee)'$", done.stdout, re.M)
    assert re.search(r"^ *1000000$", done.stdout, re.M)


@pytest.mark.slow
@needs_posix("bash")
def test_the_first_test_passes_then_finds_the_bug_and_passes_after_the_fix(tmp_path):
    page = (ROOT / "docs" / "first-test.md").read_text("utf-8")
    first, second, failure, fix = re.findall(r"```(?:python|text|diff)\n(.*?)```", page, re.S)
    faulty, fixed = (line[1:] for line in fix.splitlines())

    def outcome(source):
        (tmp_path / "test_orders.py").write_text(source, "utf-8")
        return shell(commands("docs/first-test.md")["test"], tmp_path).stdout

    assert "\n1 passed in " in outcome(first)
    failed = outcome(first + second)
    assert "\n1 failed, 1 passed" in failed
    assert failure in failed
    assert "\n2 passed" in outcome(first.replace(faulty, fixed) + second)


def test_the_readme_finds_the_bug_as_the_tutorial_does():
    assert commands("README.md")["example"] == commands("docs/first-bug.md")["example"]


@needs_posix("bash")
def test_the_drill_of_the_example_finds_its_bug_and_tells_the_story_of_the_tutorial(tmp_path):
    steps, story, _, _, entry = first_bug()

    def without_numbers(text):
        return re.sub(r" *[\d.]*\d", "N", re.sub(" +", " ", text))

    found = shell(steps["example"], tmp_path)
    assert found.returncode == 65, found.stderr
    assert without_numbers(story) in without_numbers(found.stdout), found.stdout
    assert "Rerun it: kbroker drill --example --only " in found.stdout
    assert without_numbers(indent(entry, "    ")) in without_numbers(found.stdout)


def test_the_tutorial_runs_the_first_step_of_the_workflow():
    steps, _, _, workflow, _ = first_bug()
    assert workflow.startswith(f"- run: {steps['essential'].splitlines()[-1]}\n")


@pytest.mark.slow
@needs_posix("bash")
def test_the_example_passes_its_drills_after_the_change_of_the_tutorial(tmp_path):
    steps, _, _, workflow, entry = first_bug()
    entry = entry.replace(REASON, "SHOP-12")
    nightly = workflow.splitlines()[1].removeprefix("- run: ").replace("--budget 900", "--budget 5")
    steps["nightly"] = f"cd {FOLDER}; SHARD=2/4; {nightly}"

    def run(name):
        (tmp_path / name).mkdir()
        write_example(folder := tmp_path / name / FOLDER)
        service, options = folder / "billing.py", folder / "drill.toml"
        service.write_text(with_fix(service.read_text("utf-8")), "utf-8")
        options.write_text(options.read_text("utf-8") + entry * (name == "again"), "utf-8")
        done = shell(steps[name], folder.parent)
        assert (done.returncode, "\nPASSED: " in done.stdout) == (0, True), (
            done.stdout + done.stderr
        )
        return done.stdout

    with ThreadPoolExecutor() as pool:  # drills mostly wait
        again, essential, _ = pool.map(run, ("again", "essential", "nightly"))
    assert "It no longer fails in commit+sigkill." in again
    assert "\nThey include all the essential ones" in essential
    reports = (tmp_path / "essential" / FOLDER / each for each in ("drill.html", "drill.xml"))
    assert all(each.stat().st_size for each in reports)
