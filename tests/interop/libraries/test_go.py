"""The library for Go: its linters, its own tests, and a user's project."""

import json
import os
import re
import shutil
import subprocess
import sys
import zipfile

import pytest

from kbroker.compat.kit.waiting import comes_to
from tests.interop.libraries.archive import archives_python
from tests.interop.libraries.go_projects import LIBRARY, new_project
from tests.interop.libraries.pages import commands, follow, one_drill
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
GOLEAK = "go.uber.org/goleak@v1.3.0"
LEAK_TEST = """package waiting

import (
	"context"
	"testing"

	"go.uber.org/goleak"
	"kbroker.test/kbroker"
)

func TestMain(m *testing.M) {
	if _, err := kbroker.New(context.Background()); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m)
}

func TestOwnBroker(t *testing.T) {
	defer goleak.VerifyNone(t)
	if err := kbroker.Start(t).Reset(context.Background()); err != nil {
		t.Fatal(err)
	}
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
        "var _ StartNodeOption = WithNode(1)\n"
    )
    assert run(library, "gofmt", "-l", ".") == ""
    run(library, "go", "build", ".")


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
def test_goleak_finds_none_of_the_librarys_goroutines(tmp_path):
    project = new_project(tmp_path / "project", LEAK_TEST)
    run(project, "go", "get", GOLEAK)
    run(project, "go", "test", "-count=1", ".")


def write_module(*arguments):
    return attempt(ROOT, sys.executable, "packaging/go_module.py", *arguments)


def test_a_release_under_a_public_path_can_be_fetched_with_go_get(tmp_path):
    module = "example.com/shop/kbroker-go"
    output_of(write_module(tmp_path / "go", "--path", module))
    # The layout of a module proxy, which `go` reads from a folder too.
    (versions := tmp_path / "proxy" / module / "@v").mkdir(parents=True)
    (versions / "v0.1.0.info").write_text('{"Version": "v0.1.0"}')
    shutil.copy(tmp_path / "go/go.mod", versions / "v0.1.0.mod")
    with zipfile.ZipFile(versions / "v0.1.0.zip", "w") as archive:
        for file in (tmp_path / "go").iterdir():
            assert "kbroker.test" not in file.read_text()
            archive.write(file, f"{module}@v0.1.0/{file.name}")
    (project := tmp_path / "project").mkdir()
    (project / "waiting_test.go").write_text(WAITING_TEST.replace("kbroker.test/kbroker", module))
    variables = {"GOPROXY": (tmp_path / "proxy").as_uri(), "GONOSUMDB": module}
    variables |= {"GOMODCACHE": tmp_path / "modules", "GOFLAGS": "-modcacherw"}

    run(project, "go", "mod", "init", "example.com/waiting")
    run(project, "go", "get", f"{module}@v0.1.0", **variables)

    run(project, "go", "vet", ".", **variables)
    assert (tmp_path / "modules" / f"{module}@v0.1.0/LICENSE").exists()


def test_a_module_replaces_only_an_earlier_one_and_needs_a_valid_path(tmp_path):
    output_of(write_module(tmp_path / "go"))
    (tmp_path / "go/stale.go").write_text("")
    output_of(write_module(tmp_path / "go"))
    assert not (tmp_path / "go/stale.go").exists()
    assert (tmp_path / "go/go.mod").read_text() == (LIBRARY / "go.mod").read_text()

    assert list((tmp_path / "go").glob("*_test.go")) == []
    assert (tmp_path / "go/README.md").exists()

    for taken in (tmp_path, tmp_path / "go/LICENSE"):
        assert "neither empty nor" in write_module(taken).stdout
    for path in ("https://example.com/a", "kbroker", "example.com/a/", "example.com/a/v2"):
        assert "is not a module path" in write_module(tmp_path / "go", "--path", path).stdout


def test_a_module_goes_into_a_new_folder_or_repository_but_not_over_its_source(tmp_path):
    (tmp_path / "repository/.git").mkdir(parents=True)
    for folder in ("repository", "new/folder"):
        output_of(write_module(tmp_path / folder))
    assert (tmp_path / "repository/.git").exists()

    source = copy("packaging/go", tmp_path / "packaging/go")
    script = shutil.copy(ROOT / "packaging/go_module.py", source.parent)
    assert "is the library's source" in attempt(source, sys.executable, script, ".").stdout
    assert (source / "broker.go").exists()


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
def test_the_pages_commands_run_a_drill_with_the_built_program(tmp_path, clone):
    project = copy("docs/examples/go", tmp_path / "project")
    *shell, drill = one_drill("go.md")
    script = commands("go.md", "install").replace("PATH/TO/CLONE", str(clone))
    script += f"command -v kbroker\n{drill}"
    variables = {"PYTHON": archives_python(), "KBROKER_PROGRAM": "", "GOFLAGS": "-mod=mod"}

    printed = attempt(project, *shell, script, **variables).stdout

    assert f"\n{clone}/dist/kbroker/kbroker\n" in printed
    assert re.search(r"^baseline +ok", printed, re.MULTILINE), printed


def test_the_pages_commands_install_the_library_and_run_a_test(tmp_path, clone):
    (tmp_path / "waiting_test.go").write_text(WAITING_TEST.replace("5 * time.Minute", "0"))
    run(tmp_path, "go", "mod", "init", "example.com/waiting")
    assert "ok  \texample.com/waiting" in follow("go.md", "install", tmp_path, clone=clone)


@pytest.mark.full
def test_the_built_module_has_the_path_that_was_given(clone):
    run(clone, sys.executable, "packaging/build", "dist", "go", "--go-module", "example.com/k")
    assert (clone / "dist/go/go.mod").read_text().startswith("module example.com/k\n")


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
