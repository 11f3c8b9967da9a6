"""The Java library passes its linters and its own tests, and so do the examples built on it."""

import os
import re
import subprocess
import sys
import textwrap
from xml.etree import ElementTree

import pytest

from kbroker.compat.kit.waiting import comes_to
from tests.interop.libraries.java_projects import (
    LIBRARY,
    PROGRAM,
    SHORT_LIVED,
    build_together,
    copy_project,
    library_jar,
    platform_jar,
)
from tests.interop.libraries.toolchains import run

pytestmark = pytest.mark.java

WITHOUT_JUNIT = """
public class Main {
    public static void main(String[] arguments) throws Exception {
        var kafka = io.kbroker.KBroker.builder().start();
        kafka.produce("orders", "tea");
        System.out.println(kafka.records("orders").get(0).valueAsString());
        System.in.read();
    }
}
"""


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    folder = tmp_path_factory.mktemp("java")
    for name in ("library", "junit", "spring-boot"):
        copy_project(name, folder / name)
    assert "You have 0 Checkstyle violations" in build_together(folder, "-Plint")
    return folder


@pytest.mark.parametrize("project", ["library", "junit", "spring-boot"])
def test_every_test_class_of_a_project_runs_and_passes(built, project):
    classes = {path.stem for path in (built / project / "src" / "test").rglob("*Test.java")}
    reports = (built / project / "target" / "surefire-reports").glob("TEST-*.xml")
    suites = [ElementTree.parse(path).getroot().attrib for path in reports]

    assert {suite["name"].rpartition(".")[2] for suite in suites} == classes != set()
    for suite in suites:
        assert int(suite["tests"]) > 0
        assert (suite["failures"], suite["errors"], suite["skipped"]) == ("0", "0", "0")


def test_the_library_brings_no_dependency_into_a_project():
    scopes = ElementTree.parse(LIBRARY / "pom.xml").findall("{*}dependencies/{*}dependency")

    assert {each.findtext("{*}scope") for each in scopes} == {"provided", "test"}


def test_the_page_names_the_version_of_the_library():
    page = (LIBRARY.parents[1] / "docs" / "java.md").read_text()
    version = ElementTree.parse(LIBRARY / "pom.xml").findtext("{*}version")

    assert set(re.findall(r"<version>(.*)</version>", page)) == {version}


def test_the_pages_gradle_lines_are_those_of_the_example_and_of_the_warning():
    docs = LIBRARY.parents[1] / "docs"
    lines, link = re.findall(r"```kotlin\n(.*?)```", (docs / "java.md").read_text(), re.DOTALL)
    warning = (LIBRARY / "src/main/java/io/kbroker/Gradle.java").read_text()

    script = (docs / "examples/gradle/build.gradle.kts").read_text()
    assert lines in script
    assert link in script
    assert textwrap.indent(lines[lines.index("tasks.test") :], " " * 16) in warning


@pytest.mark.parametrize("is_set_up", [False, True])
def test_a_jvm_of_gradle_is_warned_unless_the_build_has_the_lines(built, tmp_path, is_set_up):
    (tmp_path / "Main.java").write_text(WITHOUT_JUNIT)
    command = ["java", *SHORT_LIVED.split(), "-cp", library_jar(built)]
    command += ["-Dorg.gradle.test.worker=1", f"-Dkbroker.gradle={is_set_up}"]
    command += [f"-Dkbroker.program={tmp_path}/none", tmp_path / "Main.java"]
    errors = subprocess.run(command, capture_output=True, text=True, check=False).stderr

    assert "BrokerFailedException" in errors
    assert ("this Gradle build ignores" in errors) != is_set_up


def test_running_the_link_class_puts_a_working_kbroker_command_in_the_project(built, tmp_path):
    command = ["java", *SHORT_LIVED.split(), "-cp", library_jar(built)]
    run(tmp_path, *command, "io.kbroker.Link")

    assert run(tmp_path, "./kbroker", "--version").startswith("kbroker ")


def test_a_jvm_without_gradle_is_not_warned_and_leaves_no_copy_of_a_seed(built, tmp_path):
    for name in ("seeds", "tmp"):
        (tmp_path / name).mkdir()
    (tmp_path / "seeds/seed.jsonl").touch()
    start = '.seed("classpath:seeds/seed.jsonl").start()'
    (tmp_path / "Main.java").write_text(WITHOUT_JUNIT.replace(".start()", start))
    command = ["java", *SHORT_LIVED.split(), f"-Djava.io.tmpdir={tmp_path}/tmp"]
    command += ["-cp", f"{library_jar(built)}{os.pathsep}{tmp_path}"]
    command += [f"-Dkbroker.program={tmp_path}/none", tmp_path / "Main.java"]
    errors = subprocess.run(command, capture_output=True, text=True, check=False).stderr

    assert "BrokerFailedException" in errors  # which comes after the copy
    assert "this Gradle build ignores" not in errors
    assert list((tmp_path / "tmp").iterdir()) == []


def test_jvms_unpack_one_platform_jar_together_and_leave_no_data_however_they_end(built, tmp_path):
    archive, temporary = tmp_path / "kbroker", tmp_path / "tmp"
    (archive / "bin").mkdir(parents=True)
    temporary.mkdir()
    (archive / "bin" / "real").write_text(f'#!/bin/sh\nexec "{PROGRAM}" "$@"\n')
    (archive / "bin" / "real").chmod(0o755)
    (archive / "kbroker").symlink_to("bin/real")
    (tmp_path / "Main.java").write_text(WITHOUT_JUNIT)
    path = os.pathsep.join(map(str, (library_jar(built), platform_jar(tmp_path))))
    command = ["java", *SHORT_LIVED.split(), "-cp", path, tmp_path / "Main.java"]
    places = {"XDG_CACHE_HOME": str(tmp_path / "cache"), "TMPDIR": str(temporary)}
    options = {"env": os.environ | places | {"KBROKER_PROGRAM": ""}, "text": True}
    options |= {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}

    with subprocess.Popen(command, **options) as one, subprocess.Popen(command, **options) as other:
        assert (one.stdout.readline(), other.stdout.readline()) == ("tea\n", "tea\n")
        assert list(temporary.iterdir())
        one.kill()

    assert other.returncode == 0
    comes_to(lambda: list(temporary.iterdir()), [])
    (unpacked,) = (tmp_path / "cache" / "kbroker").glob("*/kbroker")
    assert os.readlink(unpacked) == "bin/real"


def test_a_platform_jar_needs_an_archive(tmp_path):
    command = [sys.executable, LIBRARY / "platform-jar", tmp_path]
    done = subprocess.run(command, capture_output=True, text=True, check=False)

    assert done.returncode == 1
    assert "packaging/build" in done.stderr
