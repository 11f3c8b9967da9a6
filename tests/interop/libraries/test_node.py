"""The library for Node: its linters, its own tests, other runners, and a user's project."""

import json
import re
import shutil

import pytest

from kbroker import __version__
from tests.interop.libraries.pages import follow, one_drill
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

LIBRARY = ROOT / "packaging/node"
INSTALL = ("npm", "install", "--no-audit", "--no-fund", "--ignore-scripts")
REPORT = "1 x ApiVersions from t to node 1: INVALID_REQUEST (fault rule 1)"
WAITING_TEST = """
require("node:test").test("waits", async (t) => {
  await require("./node").startBroker(t, { nodes: 3 });
  console.log("running");
  await new Promise((resolve) => setTimeout(resolve, 300_000));
});
"""


def test_the_librarys_own_tests_pass():
    assert "fail 0" in run(LIBRARY, "npm", "test")


def test_the_package_has_kbrokers_version_and_no_dependencies():
    manifest = json.loads((LIBRARY / "package.json").read_text())
    assert manifest["version"] == __version__
    assert [key for key in manifest if key.lower().endswith("dependencies")] == ["devDependencies"]


def test_tsc_and_biome_find_nothing_also_with_clashing_names(tmp_path, monkeypatch):
    library = copy("packaging/node", tmp_path / "node")
    run(library, *INSTALL)
    run(library, "npm", "run", "lint")

    generate_with_clashing_names("node", tmp_path, monkeypatch)
    (library / "test/trial.mts").write_text(
        'import type { Broker } from "kbroker";\n'
        'export const use = (k: Broker) => [k.trial("a"), k.trial.again("a", { count: "b" })];\n'
    )
    run(library, "node_modules/.bin/tsc")
    calls = """const { trial } = require("./lib/operations.js").operations((type) => ({ type }));
        Promise.all([trial("a"), trial.again("a")]).then(JSON.stringify).then(console.log)"""
    assert json.loads(run(library, "node", "-e", calls)) == [
        {"type": "trial"},
        {"type": "trial/again"},
    ]


def test_the_platform_package_has_copies_in_place_of_links(tmp_path):
    (tmp_path / "kbroker/lib").mkdir(parents=True)
    (tmp_path / "kbroker/lib/real").write_text(f'#!/bin/sh\nexec "{PROGRAM}" "$@"\n')
    (tmp_path / "kbroker/lib/real").chmod(0o755)
    (tmp_path / "kbroker/kbroker").symlink_to("lib/real")
    run(tmp_path, "node", LIBRARY / "scripts/pack.js", ".")
    (project := tmp_path / "project").mkdir()
    (project / "package.json").write_text("{}")
    run(project, *INSTALL, "--offline", *tmp_path.glob("*.tgz"))
    code = 'require("kbroker").withBroker((kafka) => console.log(kafka.bootstrap))'
    found = run(project, shutil.which("node"), "-e", code, KBROKER_PROGRAM="", PATH="/none")
    assert found.startswith("127.0.0.1:")
    (manifest,) = project.glob("node_modules/kbroker-*/package.json")
    assert json.loads(manifest.read_text())["libc"] == ["glibc"]
    for package in project.glob("node_modules/kbroker*"):
        assert (package / "LICENSE").read_text() == (ROOT / "LICENSE").read_text()
        assert (package / "README.md").read_text().startswith("# kbroker")


@pytest.mark.full
@pytest.mark.parametrize("to_group", [False, True])
def test_nothing_is_left_after_sigkill_to_the_runner(stranger, archive, to_group):
    copy("packaging/node", stranger.home / "node")
    (stranger.home / "waiting.js").write_text(WAITING_TEST)
    stranger.add_programs("node", archive / "kbroker")
    check_sigkill(stranger, "node", "--test", "waiting.js", to_group=to_group)


@pytest.mark.full
def test_the_example_passes_from_built_packages_for_a_user_without_python(stranger, clone):
    project = copy("docs/examples/node", stranger.home / "project")
    follow("node.md", "install", project, clone=clone)
    stranger.add_programs("node", "npm", "npx")
    assert "pass 3" in output_of(stranger.run("npm", "test", cwd=project))
    drilled = stranger.run(*one_drill("node.md"), cwd=project, env={"npm_config_offline": "true"})
    assert re.search(r"^baseline +ok", drilled.stdout, re.MULTILINE), drilled.stdout
    stranger.wait_until_nothing_is_left()


def test_the_example_passes_from_a_clone(tmp_path):
    copy("packaging/node", tmp_path / "packaging/node")
    project = copy("docs/examples/node", tmp_path / "docs/examples/node")
    run(project, *INSTALL)
    assert "pass 3" in run(project, "npm", "test")


@pytest.fixture(scope="module")
def runners(tmp_path_factory):
    project = copy(
        "tests/interop/libraries/node_runners", tmp_path_factory.mktemp("node") / "project"
    )
    run(project, *INSTALL, "--install-links", "--save-dev", LIBRARY)
    return project


@pytest.mark.full
def test_jests_files_share_a_host_and_a_failed_test_shows_the_report(runners):
    shutil.copy(runners / "jest/suite.js", runners / "jest/copy.js")
    counting = runners / "counting"
    counting.write_text(f'#!/bin/sh\necho started >> "$0.log"\nexec "{PROGRAM}" "$@"\n')
    counting.chmod(0o755)
    jest = ("node_modules/.bin/jest", "--runInBand")
    output = attempt(runners, *jest, KBROKER_PROGRAM=counting).stdout
    assert "2 failed, 2 passed" in output
    assert output.count(REPORT) >= 2
    assert "did not exit" not in output
    assert (runners / "counting.log").read_text() == "started\n"


@pytest.mark.full
def test_vitest_closes_each_broker_and_a_failed_test_shows_the_report(runners):
    output = attempt(runners, "node_modules/.bin/vitest", "run", "vitest.test").stdout
    assert "1 failed | 2 passed" in output
    assert REPORT in output


@pytest.mark.full
def test_jests_variables_apply_to_the_next_start_and_not_to_the_next_file(runners):
    shutil.copy(runners / "variables.js", runners / "variables-copy.js")
    jest = ("node_modules/.bin/jest", "--runInBand", "--testMatch=**/variables*.js")
    assert "2 passed" in run(runners, *jest)


@pytest.mark.full
@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("node --test unclosed/node.js", "stored-twice"),
        ("node_modules/.bin/jest --testMatch=**/unclosed/jest.js", "stored-twice"),
        ("node_modules/.bin/jest --testMatch=**/unclosed/late.js", "were not read"),
        ("node_modules/.bin/vitest run unclosed", "stored-twice"),
        ("node_modules/.bin/vitest run unclosed --pool=threads", "stored-twice"),
    ],
)
def test_a_checked_broker_that_is_never_closed_fails_the_run_only_for_a_mistake(
    runners, command, words
):
    run(runners, *command.split())
    done = attempt(runners, *command.split(), MISTAKE="1")
    assert done.returncode == 1, done.stdout
    assert "never closed" in done.stdout
    assert words in done.stdout


@pytest.mark.full
def test_await_using_closes_a_broker_and_removes_a_rule(runners):
    options = ("--strict", "--module", "nodenext", "--target", "es2022")
    run(runners, "node_modules/.bin/tsc", *options, "using.mts")
    run(runners, "node", "using.mjs")


@pytest.mark.full
def test_the_benchmark_prints_a_time_for_each_broker():
    figures = json.loads(run(LIBRARY, "node", "scripts/bench.js", "2"))
    assert figures["first_ms"] > 0
    assert len(figures["further_ms"]) == 2
