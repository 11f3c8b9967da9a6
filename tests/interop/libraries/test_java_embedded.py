"""@EmbeddedKBroker treats its attributes as @EmbeddedKafka does, and java.md's recipes work."""

import json
import re
import shutil
from pathlib import Path

import pytest

from kbroker import __version__
from kbroker.compat.kit.ports import free_ports
from tests.interop.libraries.embedded_shapes import BOOT_3, BOOT_4, SHAPES, SYSTEM_PROPERTIES
from tests.interop.libraries.java_projects import build_together, copy_project
from tests.interop.libraries.pages import block

pytestmark = [pytest.mark.java, pytest.mark.full]

FILES = Path(__file__).with_name("spring_shapes")
ANNOTATIONS = {
    "Spring": "org.springframework.kafka.test.context.EmbeddedKafka",
    "KBroker": "io.kbroker.spring.EmbeddedKBroker",
}
BOOT = """<parent><groupId>org.springframework.boot</groupId>
<artifactId>spring-boot-starter-parent</artifactId><version>{}</version><relativePath/></parent>"""
QUARKUS = """<properties><maven.compiler.release>25</maven.compiler.release></properties>
<dependencyManagement><dependencies><dependency><groupId>io.quarkus.platform</groupId>
<artifactId>quarkus-bom</artifactId><version>3.38.1</version><type>pom</type><scope>import</scope>
</dependency></dependencies></dependencyManagement><build><plugins>
<plugin><artifactId>maven-compiler-plugin</artifactId><version>3.16.0</version></plugin>
<plugin><artifactId>maven-surefire-plugin</artifactId><version>3.7.0</version></plugin>
</plugins></build>"""
IN_A_CONTEXT = """
@org.springframework.boot.test.context.SpringBootTest(
        classes = Object.class,
        properties = {"topic=orders", "address=localhost:PORT1", "spring.main.banner-mode=off"})
@org.springframework.test.annotation.DirtiesContext
"""
SHAPE = """
import java.util.List;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.core.env.Environment;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
%(annotations)s
class %(name)s extends Probe {
    @Autowired Environment environment;
    @Autowired EmbeddedKafkaBroker broker;

    List<String> clientProperties() { return List.of(%(client)s); }

    boolean usesTransactions() { return %(transactions)s; }

    @org.junit.jupiter.api.Test
    void test() throws Exception {
        if (environment == null) {
            broker = org.springframework.kafka.test.condition.EmbeddedKafkaCondition.getBroker();
        } else {
            String address = environment.getProperty("%(property)s");
            org.junit.jupiter.api.Assertions.assertEquals(broker.getBrokersAsString(), address);
        }
        probe(broker);
    }
}
"""
SPRING_IMPORTS = """package example;
import io.kbroker.KBroker;
import java.time.Instant;
import java.util.concurrent.*;
import org.junit.jupiter.api.*;
import org.junit.jupiter.api.extension.*;
import org.junit.platform.launcher.*;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
"""
SPRING_APPLICATION = """
@org.springframework.boot.autoconfigure.SpringBootApplication
class Billing {
    final BlockingQueue<String> orders = new LinkedBlockingQueue<>();

    @org.springframework.kafka.annotation.KafkaListener(
            topics = "orders", groupId = "billing", properties = "auto.offset.reset=earliest")
    void bill(String order) { orders.add(order); }
}
"""
SPRING_TEST = """
    @Test
    void anOrderArrives(@Autowired Billing billing) throws Exception {
        %s.produce("orders", "tea");
        Assertions.assertEquals("tea", billing.orders.poll(60, TimeUnit.SECONDS));
    }
}
"""
QUARKUS_IMPORTS = """package example;
import io.kbroker.KBroker;
import io.quarkus.test.common.*;
import io.quarkus.test.junit.QuarkusTest;
import java.util.Map;
import org.junit.jupiter.api.*;
"""
QUARKUS_APPLICATION = """package example;
import org.eclipse.microprofile.reactive.messaging.*;

@jakarta.enterprise.context.ApplicationScoped
public class Billing {
    @Incoming("orders")
    @Outgoing("invoices")
    public String bill(String order) { return "invoice for " + order; }
}
"""
QUARKUS_TEST = """
    @Test
    void anOrderIsBilled() {
        kafka.produce("orders", "tea");
        kafka.waitForOffset("invoices", 1).timeout(java.time.Duration.ofSeconds(60)).await();
        String invoice = kafka.records("invoices").get(0).valueAsString();
        Assertions.assertEquals("invoice for tea", invoice);
    }
}
"""


def write_project(folder, head, dependencies, files):
    """Write a Maven project with the library and these dependencies, each as GROUP:ARTIFACT."""
    parts = [f"io.kbroker:kbroker-test:{__version__}".split(":")]
    parts += [each.split(":") for each in dependencies]
    tags = ("groupId", "artifactId", "version")
    element = "<{0}>{1}</{0}>".format
    listed = "".join(
        f"<dependency>{''.join(map(element, tags, each, strict=False))}</dependency>"
        for each in parts
    )
    pom = (
        f"<project><modelVersion>4.0.0</modelVersion>{head}<groupId>test</groupId>"
        f"<artifactId>{folder.name}</artifactId><version>1</version>"
        f"<dependencies>{listed}</dependencies></project>"
    )
    for name, text in (files | {"pom.xml": pom}).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def run_tests(folder, classes, *options):
    """Run the classes of each project in one JVM, with the library from this checkout."""
    shutil.rmtree(copy_project("library", folder / "library") / "src" / "test")
    options += (f"-Dtest={classes}", "-Dsurefire.failIfNoSpecifiedTests=false")
    return build_together(folder, *options)


def source_of(name, shape, broker):
    attributes = [shape.attributes, shape.only_for_spring if broker == "Spring" else ""]
    attributes += [f"brokerProperties = {{{', '.join(map(json.dumps, shape.properties))}}}"]
    attributes += ["adminTimeout = 120"]
    annotation = f"@{ANNOTATIONS[broker]}({', '.join(filter(None, attributes))})"
    return SHAPE % {
        "annotations": (IN_A_CONTEXT if shape.has_context else "") + annotation,
        "name": f"{name}On{broker}",
        "client": ", ".join(map(json.dumps, shape.client)),
        "transactions": json.dumps(shape.uses_transactions),
        "property": shape.address_property,
    }


@pytest.mark.parametrize("boot", [BOOT_3, BOOT_4])
def test_clients_see_the_same_on_both_brokers_for_each_shape_of_the_annotation(boot, tmp_path):
    shapes = {name: shape for name, shape in SHAPES.items() if boot in shape.boots}
    ports = free_ports(4)

    def with_ports(text):
        return re.sub(r"PORT(\d)", lambda found: str(ports[int(found[1]) - 1]), text)

    files = {f"src/test/resources/{path.name}": path.read_text() for path in FILES.iterdir()}
    files["src/test/java/Probe.java"] = files.pop("src/test/resources/Probe.java")
    for name, shape in shapes.items():
        for broker in ANNOTATIONS:
            files[f"src/test/java/{name}On{broker}.java"] = with_ports(
                source_of(name, shape, broker)
            )
    dependencies = ["org.springframework.boot:spring-boot-starter-test"]
    dependencies += ["org.springframework.kafka:spring-kafka-test"]
    write_project(tmp_path / "shapes", BOOT.format(boot), dependencies, files)

    run_tests(tmp_path, "*OnSpring,*OnKBroker", *SYSTEM_PROPERTIES)

    for name, shape in shapes.items():
        springs, ours = (
            dict(line.split("=", 1) for line in path.read_text().splitlines())
            for path in (tmp_path / f"shapes/seen/{name}On{broker}" for broker in ANNOTATIONS)
        )
        springs_ports, our_ports = (
            ",".join(re.findall(r":(\d+)", each.pop("address"))) for each in (springs, ours)
        )
        assert ours == springs, name
        assert (ours["read"], ours["committed"]) == ("tea", "1"), name
        if shape.ports:
            assert our_ports == with_ports(shape.ports), name
            assert springs_ports == our_ports or boot == BOOT_4, name  # which ignores `ports`


def recipe(name):
    return block("java.md", f"recipe: {name}", "java")


def with_test(text, test):
    """Add a test to the end of a class."""
    return text.rstrip().removesuffix("}") + test


def test_the_recipes_for_a_global_broker_a_broker_in_code_and_quarkus_work(tmp_path):
    tests, main = "src/test/java/example", "src/main/java/example"
    listeners = "src/test/resources/META-INF/services/org.junit.platform.launcher"
    spring = {
        f"{tests}/Billing.java": SPRING_APPLICATION,
        f"{tests}/GlobalKafka.java": recipe("global"),
        f"{tests}/GlobalTest.java": "@SpringBootTest class GlobalTest {"
        + SPRING_TEST % "GlobalKafka.kafka",
        f"{tests}/BillingTest.java": with_test(recipe("in-code"), SPRING_TEST % "kafka"),
    }
    write_project(
        tmp_path / "spring",
        BOOT.format(BOOT_4),
        [
            *(f"org.springframework.boot:spring-boot-starter-{each}" for each in ("kafka", "test")),
            "org.junit.platform:junit-platform-launcher",
        ],
        {name: SPRING_IMPORTS + text for name, text in spring.items()}
        | {f"{listeners}.TestExecutionListener": "example.GlobalKafka"},
    )
    resource, test = recipe("quarkus").split("\n\n@QuarkusTest")
    write_project(
        tmp_path / "quarkus",
        QUARKUS,
        ["io.quarkus:quarkus-messaging-kafka", "io.quarkus:quarkus-junit"],
        {
            f"{main}/Billing.java": QUARKUS_APPLICATION,
            "src/main/resources/application.properties": (
                "mp.messaging.incoming.orders.auto.offset.reset=earliest\n"
            ),
            f"{tests}/KBrokerResource.java": QUARKUS_IMPORTS + resource,
            f"{tests}/BillingTest.java": with_test(
                f"{QUARKUS_IMPORTS}@QuarkusTest{test}", QUARKUS_TEST
            ),
        },
    )

    output = run_tests(tmp_path, "GlobalTest,BillingTest")

    passed = re.findall(r"Tests run: 1, Failures: 0, Errors: 0, Skipped: 0, .* in (\S+)", output)
    assert sorted(passed) == ["example.BillingTest", "example.BillingTest", "example.GlobalTest"]
    assert "Dev Services for Kafka" not in output
