"""The Java examples pass from built jars, for a user who is not root and has no Python."""

import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from tests.interop.libraries.java_projects import (
    SHORT_LIVED,
    build_together,
    copy_project,
    library_jar,
    maven,
    platform_jar,
)

pytestmark = [pytest.mark.java, pytest.mark.full]

PASSED = "Tests run: 2, Failures: 0, Errors: 0, Skipped: 0"
MAVEN = ("mvn", "-B", "--offline", "-Dmaven.repo.local=../repository", "test")
HANGING = """
@io.kbroker.junit.KBrokerTest(nodes = 3)
class HangingTest {
    @org.junit.jupiter.api.Test
    void hangs(io.kbroker.KBroker kafka) {
        kafka.node(1).pause();
        System.out.println("runner " + ProcessHandle.current().pid());
        kafka.waitForTopic("never").timeout(java.time.Duration.ofMinutes(5)).await();
    }
}
"""


def edit(path, pattern, replacement):
    text, count = re.subn(pattern, replacement, path.read_text(), flags=re.DOTALL)
    assert count, f"{path} lacks {pattern}"
    path.write_text(text)


@pytest.fixture(scope="module")
def jars(tmp_path_factory, archive):
    """Provide both jars. The build also fetches all that the examples need, for offline runs."""
    folder = tmp_path_factory.mktemp("java")
    for name in ("library", "junit", "spring-boot"):
        copy_project(name, folder / name)
    build_together(folder, "-Dtest=JsonTest,OrdersTest,BillingTest")
    (folder / "kbroker").symlink_to(archive)
    return library_jar(folder), platform_jar(folder)


@pytest.fixture
def project(stranger, jars):
    """Provide a function that gives the stranger an example that depends on both jars."""
    repository = stranger.home / "repository"
    shutil.copytree(Path.home() / ".m2" / "repository", repository)
    for jar in jars:
        install = "org.apache.maven.plugins:maven-install-plugin:3.1.4:install-file"
        maven(stranger.home, install, f"-Dfile={jar}", f"-Dmaven.repo.local={repository}")
    stranger.add_programs("mvn", "java", "javac")
    stranger.environment["MAVEN_OPTS"] = SHORT_LIVED
    artifact, _, version = jars[1].stem.rpartition("-")
    dependency = (
        f"<dependency><groupId>io.kbroker</groupId><artifactId>{artifact}</artifactId>"
        f"<version>{version}</version><scope>test</scope></dependency>"
    )

    def copy(name):
        folder = copy_project(name, stranger.home / name)
        edit(folder / "pom.xml", "</dependencies>", f"{dependency}</dependencies>")
        return folder

    return copy


@pytest.mark.parametrize("example", ["junit", "spring-boot"])
def test_an_example_passes_with_the_platform_jar(stranger, project, example):
    done = stranger.run(*MAVEN, cwd=project(example))

    assert PASSED in done.stdout, done.stdout[-8000:]
    assert done.returncode == 0
    assert list(stranger.home.glob(".cache/kbroker/*/kbroker"))
    stranger.wait_until_nothing_is_left()


def test_nothing_is_left_after_sigkill_to_the_test_runner(stranger, project):
    folder = project("junit")
    (folder / "src" / "test" / "java" / "HangingTest.java").write_text(HANGING)

    with stranger.start(*MAVEN, "-Dtest=HangingTest", cwd=folder, stdout=subprocess.PIPE) as mvn:
        runner = next(line.split()[1] for line in mvn.stdout if line.startswith("runner "))
        assert list(stranger.tmp.glob("kbroker-tmp-*"))
        os.kill(int(runner), signal.SIGKILL)
        mvn.communicate(timeout=60)

    stranger.wait_until_nothing_is_left()


def test_the_examples_pass_on_junit_6_on_boot_3_and_without_spring_kafka_test(tmp_path):
    edit(copy_project("junit", tmp_path / "junit") / "pom.xml", r"5\.11\.4", "6.1.3")
    copy_project("library", tmp_path / "library")
    test = "src/test/java/com/example/BillingTest.java"
    old = copy_project("spring-boot", tmp_path / "old")
    edit(old / "pom.xml", r"(starter-parent</artifactId>\s*<version>)[^<]*", r"\g<1>3.5.16")
    kafka = "<groupId>org.springframework.kafka</groupId><artifactId>spring-kafka"
    edit(old / "pom.xml", "starter-kafka", f"starter</artifactId></dependency><dependency>{kafka}")
    edit(old / test, r'\(embedded, "auditor", false\)', '("auditor", "false", embedded)')
    lean = copy_project("spring-boot", tmp_path / "lean")
    edit(lean / "pom.xml", "<!-- Only for.*?</dependency>", "")
    edit(lean / "pom.xml", ">billing<", ">lean<")
    edit(lean / test, r"import org.springframework.kafka.test[^;]*;", "")
    edit(lean / test, r"@Autowired\s*EmbeddedKafkaBroker embedded;", "")
    edit(lean / test, r"@Test\s*void aTestThatWasWritten.*", "}")

    output = build_together(tmp_path, "-Dtest=JsonTest,OrdersTest,BillingTest")

    assert re.findall(r"Tests run: (\d), .* in [\w.]+Test", output) == ["2", "1", "2"]
