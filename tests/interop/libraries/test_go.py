"""The library for Go: its linters, its own tests, and a user's project."""

import json
import os
import shutil
import subprocess

import pytest

from kbroker.compat.kit.waiting import comes_to
from tests.interop.libraries.stranger import ROOT
from tests.interop.libraries.toolchains import (
    PROGRAM,
    attempt,
    check_sigkill,
    copy,
    generate_with_clashing_names,
    output_of,
    run,
)
from tests.kit.processes import processes_with

LIBRARY = ROOT / "packaging/go"
STATICCHECK = "honnef.co/go/tools/cmd/staticcheck@v0.8.2"
WAITING_TEST = """package waiting

import (
	"fmt"
	"testing"
	"time"

	"kbroker.test/kbroker"
)

func TestWait(t *testing.T) {
	kbroker.Start(t)
	kbroker.Start(t, kbroker.Nodes(3))
	fmt.Println("running")
	time.Sleep(5 * time.Minute)
}
"""


def test_the_librarys_own_tests_pass():
    assert "ok " in run(LIBRARY, "go", "test", "-count=1", ".")


def test_gofmt_and_vet_find_nothing():
    assert run(ROOT, "gofmt", "-l", LIBRARY, "docs/examples/go") == ""
    run(LIBRARY, "go", "vet", "./...")


def test_operations_with_clashing_names_still_compile(tmp_path, monkeypatch):
    library = copy("packaging/go", tmp_path / "go")
    generate_with_clashing_names("go", tmp_path, monkeypatch)
    (library / "use.go").write_text(
        "package kbroker\n\n"
        "var _, _ = (*Broker).Trial, (*Broker).TrialOperations\n"
        'var _ TrialAgainOption = WithCountString("a")\n'
        "var _ FaultsAddOption = WithCount(1)\n"
    )
    assert run(library, "gofmt", "-l", ".") == ""
    run(library, "go", "build", ".")


def new_project(project, test):
    project.mkdir()
    (project / "waiting_test.go").write_text(test)
    run(project, "go", "mod", "init", "example.com/waiting")
    module = "kbroker.test/kbroker"
    run(project, "go", "mod", "edit", f"-require={module}@v0.0.0", f"-replace={module}={LIBRARY}")
    return project


def test_nothing_is_left_after_sigkill_to_only_the_command_go(tmp_path):
    project = new_project(tmp_path / "project", WAITING_TEST)
    variables = {"KBROKER_PROGRAM": str(PROGRAM), "TMPDIR": str(tmp_path)}
    options = {"cwd": project, "env": os.environ | variables, "stdout": subprocess.PIPE}
    with subprocess.Popen(["go", "test", "-v", "-vet=off", "-timeout=3m"], **options) as runner:
        try:
            assert any(b"running" in line for line in runner.stdout)
        finally:
            runner.kill()
    mark = f"TMPDIR={tmp_path}"
    comes_to(lambda: [*processes_with(mark), *tmp_path.glob("kbroker-tmp-*")], [])


@pytest.mark.full
def test_a_variable_for_the_run_is_not_hidden_by_a_cached_result(tmp_path):
    test = WAITING_TEST.replace("5 * time.Minute", "0").replace(", kbroker.Nodes(3)", "")
    project = new_project(tmp_path / "project", test)
    run(project, "go", "test", ".")
    assert "kbroker.release" in attempt(project, "go", "test", ".", KBROKER_TEST_RELEASE="1").stdout


@pytest.mark.full
@pytest.mark.parametrize("to_group", [False, True])
def test_nothing_is_left_after_sigkill_to_the_test_binary(stranger, archive, to_group):
    project = new_project(stranger.home / "project", WAITING_TEST)
    run(project, "go", "test", "-c", GOPROXY="off")
    stranger.add_programs(archive / "kbroker")
    check_sigkill(stranger, project / "waiting.test", to_group=to_group)


@pytest.mark.full
def test_the_example_passes_with_the_archive_for_a_user_without_python(stranger, archive):
    copy("packaging/go", stranger.home / "packaging/go")
    project = copy("docs/examples/go", stranger.home / "docs/examples/go")
    # The user has no access to a module proxy.
    run(project, "go", "mod", "tidy")
    run(project, "go", "mod", "vendor")
    shutil.rmtree(stranger.home / "packaging")
    stranger.add_programs("go")
    env = {"KBROKER_PROGRAM": str(archive / "kbroker"), "CGO_ENABLED": "0"}
    done = stranger.run("go", "test", "-v", "-parallel=4", cwd=project, env=env, timeout=900)
    assert output_of(done).count("--- PASS") == 4
    stranger.wait_until_nothing_is_left()


@pytest.mark.full
def test_the_race_detector_finds_nothing():
    run(LIBRARY, "go", "test", "-race", "-count=1", ".")


@pytest.mark.full
def test_staticcheck_finds_nothing():
    run(LIBRARY, "go", "run", STATICCHECK, "./...")


@pytest.mark.full
def test_the_benchmark_prints_a_time_for_each_broker():
    figures = json.loads(run(LIBRARY, "go", "run", "./internal/bench", "2"))
    assert figures["first_ms"] > 0
    assert len(figures["further_ms"]) == 2
