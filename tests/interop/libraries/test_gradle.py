"""With the lines of java.md, Gradle passes no test that should fail. Without them, it warns."""

import re
import shutil

import pytest

from tests.interop.libraries.java_projects import copy_project, edit
from tests.interop.libraries.pages import commands, one_drill
from tests.interop.libraries.toolchains import output_of

pytestmark = [pytest.mark.java, pytest.mark.full]

# With a daemon and both caches, Gradle has the most ways to reuse an earlier run.
GRADLE = ("gradle", "test", "--daemon", "--build-cache", "--configuration-cache")
TEST = "src/test/java/OrdersTest.java"
WARNING = "kbroker: this Gradle build ignores"


@pytest.fixture(scope="module")
def user(java_user):
    java_user.add_programs("gradle")
    yield java_user
    output_of(java_user.run("gradle", "--stop"))
    java_user.wait_until_nothing_is_left()


def storing_twice(folder):
    edit(copy_project("gradle", folder) / TEST, 'idempotence", true', 'idempotence", false')
    return folder


def assert_fails_with(text, done):
    assert done.returncode == 1, done.stdout
    assert text in done.stdout


def test_the_example_passes_with_the_command_of_the_page(user):
    output = output_of(user.run("bash", "-e", "-c", commands("java.md", "gradle")))

    (report,) = user.home.glob("docs/examples/gradle/build/test-results/test/*.xml")
    assert 'tests="1" skipped="0" failures="0"' in report.read_text()
    assert WARNING not in output


def test_the_commands_of_the_page_run_a_drill_that_finds_a_mistake(user):
    folder = storing_twice(user.home / "drilled")
    edit(folder / TEST, r"kafka\.faults\(\)\.add\(.*?;", "")

    done = user.run(*one_drill("java.md", "gradle-drill"), cwd=folder)

    assert done.returncode == 65, done.stdout
    assert re.search(
        r"^baseline +ok\nlost-response +FAILED +stored-twice", done.stdout, re.MULTILINE
    )


def test_a_property_or_a_variable_switches_on_the_checker_after_a_green_run(user):
    folder = storing_twice(user.home / "checked")

    output_of(user.run(*GRADLE, cwd=folder))
    variable = {"KBROKER_TEST_CHECK": "true"}
    assert_fails_with("stored-twice", user.run(*GRADLE, cwd=folder, env=variable))
    output_of(user.run(*GRADLE, cwd=folder))
    assert_fails_with("stored-twice", user.run(*GRADLE, "-Dkbroker.check=true", cwd=folder))
    output_of(user.run(*GRADLE, cwd=folder))


def test_a_finding_fails_the_build_if_the_whole_run_shares_the_broker(user):
    folder = storing_twice(user.home / "shared")
    edit(folder / TEST, r"KBrokerTest\(", "KBrokerTest(scope = io.kbroker.junit.Scope.RUN, ")

    assert_fails_with("stored-twice", user.run(*GRADLE, "-Dkbroker.check=true", cwd=folder))


def test_a_changed_seed_or_program_is_not_hidden_by_an_earlier_result(user):
    folder = copy_project("gradle", user.home / "seeded")
    edit(folder / TEST, r"KBrokerTest\(", 'KBrokerTest(seed = "seed.jsonl", ')
    (folder / "seed.jsonl").write_text('{"topic": "orders", "value": "tea"}\n')
    output_of(user.run(*GRADLE, cwd=folder))

    assert_fails_with("/none", user.run(*GRADLE, cwd=folder, env={"KBROKER_PROGRAM": "/none"}))
    edit(folder / "seed.jsonl", "tea", "rum")
    shutil.rmtree(folder / "build")  # as in a fresh checkout, which only the build cache serves
    assert_fails_with("but was: <rum>", user.run(*GRADLE, cwd=folder))


def test_a_groovy_build_without_the_lines_is_warned_and_the_lines_of_the_warning_fix_it(user):
    folder = storing_twice(user.home / "groovy")
    script = (folder / "build.gradle.kts").rename(folder / "build.gradle")
    edit(script, r"    java\n", '    id("java")\n')
    edit(script, r'val system = if \((.*?)\) "macos" else', r'def system = \1 ? "macos" :')
    edit(script, "val cpu", "def cpu")
    edit(script, r'register<JavaExec>\("kbrokerLink"\)', 'register("kbrokerLink", JavaExec)')
    edit(script, r"tasks.test \{\s*systemProperties.*?\n\}", "")

    output = output_of(user.run(*GRADLE, "-Dkbroker.check=true", cwd=folder))
    assert output.count(WARNING) == 1

    (lines,) = re.findall(r"^    tasks.test \{.*?^    \}", output, re.DOTALL | re.MULTILINE)
    script.write_text(f"{script.read_text()}{lines}\n")
    done = user.run(*GRADLE, "-Dkbroker.check=true", cwd=folder)
    assert_fails_with("stored-twice", done)
    assert WARNING not in done.stdout
