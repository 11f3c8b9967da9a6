"""The commands of java.md work with Maven, for a user who is not root and has no Python."""

import os
import re
import shutil
import signal
import subprocess
import zipfile
from pathlib import Path

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.interop.libraries.java_projects import copy_project, edit, write_reactor
from tests.interop.libraries.pages import commands, one_drill
from tests.interop.libraries.toolchains import output_of

pytestmark = [pytest.mark.java, pytest.mark.full]

MAVEN = ("mvn", "-B", "-ntp", "test")
BILLING_TEST = "src/test/java/com/example/BillingTest.java"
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
WITHOUT_A_CONTEXT = """
import io.kbroker.KBroker;
import org.springframework.kafka.test.condition.EmbeddedKafkaCondition;

@io.kbroker.spring.EmbeddedKBroker
class ConditionTest {
    @org.junit.jupiter.api.Test
    void hasTheBroker(KBroker kafka) {
        String address = EmbeddedKafkaCondition.getBroker().getBrokersAsString();
        org.junit.jupiter.api.Assertions.assertEquals(kafka.bootstrap(), address);
    }
}
"""
TWICE = """
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.StringSerializer;

%s
class %sTest {
    @org.junit.jupiter.api.Test
    void storesTwice(io.kbroker.KBroker kafka) throws Exception {
        kafka.faults().add(io.kbroker.Fault.on("Produce").disconnect("after").count(1));
        var properties = kafka.clientProperties();
        properties.put("enable.idempotence", false);
        var text = new StringSerializer();
        try (var producer = new KafkaProducer<>(properties, text, text)) {
            producer.send(new ProducerRecord<>("orders", "tea")).get();
        }
    }
}
"""
WAYS_TO_GET_A_BROKER = {
    "Own": "@io.kbroker.junit.KBrokerTest",
    "Class": "@io.kbroker.junit.KBrokerTest(scope = io.kbroker.junit.Scope.CLASS)",
    "Run": "@io.kbroker.junit.KBrokerTest(scope = io.kbroker.junit.Scope.RUN)",
    "Embedded": "@io.kbroker.spring.EmbeddedKBroker",
    "Context": "@io.kbroker.spring.EmbeddedKBroker "
    "@org.springframework.boot.test.context.SpringBootTest(classes = Object.class)",
}


@pytest.fixture(scope="module")
def user(java_user):
    """Give the user Maven, and what this machine has downloaded, but no installed kbroker."""
    source, target = (home / ".m2" / "repository" for home in (Path.home(), java_user.home))
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("kbroker"), dirs_exist_ok=True)
    java_user.add_programs("mvn")
    return java_user


def on_boot_3(version, folder):
    """Copy the Spring example, and change what differs in an older Spring Boot."""
    pom = copy_project("spring-boot", folder) / "pom.xml"
    edit(pom, r"(starter-parent</artifactId>\s*<version>)[^<]*", rf"\g<1>{version}")
    kafka = "<groupId>org.springframework.kafka</groupId><artifactId>spring-kafka"
    edit(pom, "starter-kafka", f"starter</artifactId></dependency><dependency>{kafka}")
    edit(folder / BILLING_TEST, r'\(embedded, "auditor", false\)', '("auditor", "false", embedded)')
    (folder / "src/test/java/ConditionTest.java").write_text(WITHOUT_A_CONTEXT)
    return folder


def passed(done):
    """Return the number of tests by class, of a run that must have succeeded."""
    line = r"Tests run: (\d+), Failures: 0, Errors: 0, Skipped: 0, .* in (?:[\w.]+\.)?(\w+)"
    return {name: int(count) for count, name in re.findall(line, output_of(done))}


def summary(done):
    """Return the lines with which Maven sums up the failures."""
    assert done.returncode == 1, done.stdout[-8000:]
    assert "Results:" in done.stdout, done.stdout[-8000:]
    return re.findall(r"^\[ERROR\]   (.*)", done.stdout.partition("Results:")[2], re.MULTILINE)


def test_the_examples_pass_with_the_commands_of_the_page(user):
    done = user.run("bash", "-e", "-c", commands("java.md", "maven"))

    plain = re.sub(r"\x1b\[[\d;]*m", "", done.stdout)
    assert passed(subprocess.CompletedProcess((), done.returncode, plain)) == {
        "OrdersTest": 2,
        "BillingTest": 2,
    }
    assert list(user.home.glob(".cache/kbroker/*/kbroker"))
    user.wait_until_nothing_is_left()


def test_the_commands_of_the_page_run_a_drill(user):
    folder = copy_project("junit", user.home / "drilled")

    done = user.run(*one_drill("java.md", "maven-drill"), cwd=folder)

    assert re.search(r"^lost-response +ok", output_of(done), re.MULTILINE), done.stdout
    assert (folder / "kbroker").resolve().is_relative_to(user.home / ".cache")


def test_the_sources_are_installed_beside_the_library(user):
    (jar,) = user.home.glob(".m2/repository/io/kbroker/kbroker-test/*/*-sources.jar")

    assert zipfile.Path(jar, "io/kbroker/KBroker.java").exists()


def test_nothing_is_left_after_sigkill_to_the_test_runner(user):
    folder = copy_project("junit", user.home / "killed")
    (folder / "src" / "test" / "java" / "HangingTest.java").write_text(HANGING)

    with user.start(*MAVEN, "-Dtest=HangingTest", cwd=folder, stdout=subprocess.PIPE) as mvn:
        runner = next(line.split()[1] for line in mvn.stdout if line.startswith("runner "))
        assert list(user.tmp.glob("kbroker-tmp-*"))
        os.kill(int(runner), signal.SIGKILL)
        mvn.communicate(timeout=TIMEOUT_S)

    user.wait_until_nothing_is_left()


def test_the_examples_pass_on_junit_5_10_and_without_spring_kafka_test(user):
    folder = user.home / "variants"
    edit(copy_project("junit", folder / "junit") / "pom.xml", r"6\.1\.3", "5.10.5")
    lean = copy_project("spring-boot", folder / "lean")
    edit(lean / "pom.xml", "<!-- Only for.*?</dependency>", "")
    edit(lean / BILLING_TEST, r"import org.springframework.kafka.test[^;]*;", "")
    edit(lean / BILLING_TEST, r"@Autowired\s*EmbeddedKafkaBroker embedded;", "")
    edit(lean / BILLING_TEST, r"@Test\s*void aTestThatWasWritten.*", "}")
    (lean / "src/test/java/EmbeddedTest.java").write_text(
        TWICE % (WAYS_TO_GET_A_BROKER["Embedded"], "Embedded")
    )
    write_reactor(folder)

    done = user.run(*MAVEN, cwd=folder)

    assert passed(done) == {"OrdersTest": 2, "BillingTest": 1, "EmbeddedTest": 1}


@pytest.mark.parametrize("version", ["3.2.12", "3.3.13", "3.4.13", "3.5.16"])
def test_both_annotations_work_on_spring_boot_3(user, version):
    folder = on_boot_3(version, user.home / version)
    (folder / "src/test/java/OwnTest.java").write_text(TWICE % (WAYS_TO_GET_A_BROKER["Own"], "Own"))

    done = user.run(*MAVEN, cwd=folder)

    assert passed(done) == {"BillingTest": 2, "ConditionTest": 1, "OwnTest": 1}


def test_on_spring_boot_3_0_each_class_says_which_version_it_needs(user):
    lines = summary(user.run(*MAVEN, cwd=on_boot_3("3.0.13", user.home / "3.0")))

    assert ["needs Spring Boot 3.2" in line for line in lines] == [True, True], lines


def test_mavens_summary_names_the_finding_however_a_test_got_its_broker(user):
    folder = copy_project("spring-boot", user.home / "findings")
    (folder / BILLING_TEST).unlink()
    for name, annotations in WAYS_TO_GET_A_BROKER.items():
        (folder / f"src/test/java/{name}Test.java").write_text(TWICE % (annotations, name))

    lines = summary(user.run(*MAVEN, "-Dkbroker.check=true", cwd=folder))

    assert ["stored-twice" in line for line in lines] == [True] * len(WAYS_TO_GET_A_BROKER), lines
