"""Builds programs on Kafka Connect, Quarkus, Spring Kafka and Kafka Streams, for drills.

Those on Connect and Quarkus are set up for at-least-once as their documentation advises. The
others have a typical mistake. A name that ends with `-fixed` has the framework's fix.
"""

import json
import os
import shutil
import subprocess
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from kbroker.compat import apache
from kbroker.compat.kit.ports import free_ports
from tests.interop.chaos.programs import JVM
from tests.interop.drills import servers, services
from tests.interop.foreign import environments
from tests.kit.jars import streams_libs

SOURCES = Path(__file__).parent / "jvm_sources"
CONNECT_VERSION = "4.4.0"
FILE_CONNECTOR = ("org.apache.kafka", "connect-file", "4.3.0")  # as in `connect_libs`
CONNECT = (
    ("org.apache.kafka", "connect-runtime", CONNECT_VERSION),
    ("org.slf4j", "slf4j-api", "2.0.20"),  # which ignores the silent binding that `jars` adds
    ("org.slf4j", "slf4j-simple", "2.0.20"),
)
SPRING_VERSION = "4.2.1"
SPRING = (
    ("org.springframework.boot", "spring-boot-starter-kafka", SPRING_VERSION),
    ("org.springframework.boot", "spring-boot-starter-jackson", SPRING_VERSION),
    ("org.slf4j", "slf4j-api", "2.0.20"),  # Spring Boot does not start with the older one
)
JSON_DESERIALIZER = "org.springframework.kafka.support.serializer.JacksonJsonDeserializer"
SPRING_SETTINGS = {
    "spring.kafka.consumer.auto-offset-reset": "earliest",
    "spring.kafka.consumer.value-deserializer": JSON_DESERIALIZER,
    "spring.kafka.consumer.properties.spring.json.value.default.type": "billing.Billing$Order",
    "logging.level.org.apache.kafka": "warn",
    "billing.waits-for-send": "true",
}
SPRING_DEAD_LETTERS = (
    "spring.kafka.consumer.value-deserializer="
    "org.springframework.kafka.support.serializer.ErrorHandlingDeserializer",
    f"spring.kafka.consumer.properties.spring.deserializer.value.delegate.class={JSON_DESERIALIZER}",
    "billing.dead-letter-serializer=org.apache.kafka.common.serialization.ByteArraySerializer",
)
CONNECT_DEAD_LETTERS = (
    "errors.tolerance=all",
    "errors.deadletterqueue.topic.name=orders-dlq",
    "errors.deadletterqueue.topic.replication.factor=1",  # the default of 3 fails on one broker
)
QUARKUS_DEAD_LETTERS = (
    "mp.messaging.incoming.orders.fail-on-deserialization-failure=false",
    "mp.messaging.incoming.orders.failure-strategy=dead-letter-queue",
)
QUARKUS_PATIENCE = ("mp.messaging.incoming.orders.throttled.unprocessed-record-max-age.ms=0",)
QUARKUS_RETRIES = ("quarkus.fault-tolerance.global.retry.enabled=true",)


@contextmanager
def kafka_connect(*settings, folder):
    """Copy the orders to a file with FileStreamSink. `settings` are added to the connector's."""
    libs = apache.jars(environments.CACHE / f"kafka-connect-{CONNECT_VERSION}", CONNECT)
    sources = [SOURCES / "connect/worker.properties", SOURCES / "connect/sink.properties"]
    build = partial(_archive_connect, libs)
    built = environments.built("programs-connect", sources, build, libs.parent / "pom.xml")
    command = _connect_command(libs, f"-XX:SharedArchiveFile={built / 'classes.jsa'}")
    yield {
        "command": [*command, *_write_connect_files(sources, folder, settings)],
        "setup": ": >invoices.txt",
        "results": "cat invoices.txt",
    }


@contextmanager
def quarkus(*settings, folder):
    """Write an invoice for each order. `settings` override those of `application.properties`."""
    sources = sorted((SOURCES / "quarkus").iterdir())
    built = environments.built("programs-quarkus", sources, _build_quarkus)
    flags = [f"-XX:SharedArchiveFile={built / 'classes.jsa'}", *(f"-D{each}" for each in settings)]
    yield {"command": _quarkus_command(built, *flags)}


@contextmanager
def quarkus_with_mailer(*settings, folder):
    """Post each invoice to an HTTP server before it is written."""
    with quarkus(*settings, folder=folder) as keys, servers.http_log(folder / "posted.txt") as port:
        link = {"link": {"mailer": f"127.0.0.1:{port}"}, "env": {"MAILER_URL": "http://{mailer}/"}}
        yield keys | link


@contextmanager
def spring_kafka(*settings, folder):
    """Write an invoice for each order. `settings` override those of `SPRING_SETTINGS`."""
    libs = apache.jars(environments.CACHE / f"spring-kafka-json-{SPRING_VERSION}", SPRING)
    variables = {"SPRING_APPLICATION_JSON": json.dumps(SPRING_SETTINGS)}
    command = services.java(SOURCES / "spring", libs, variables)
    given = SPRING_SETTINGS | dict(each.split("=", 1) for each in settings)
    yield {"command": [*command, *(f"--{name}={text}" for name, text in given.items())]}


@contextmanager
def kafka_streams(*settings, folder):
    command = services.java(SOURCES / "streams", streams_libs())
    # RocksDB unpacks its library at each start, and a killed process leaves it behind.
    yield {"command": [*command, *settings], "setup": "rm -rf state librocksdbjni*"}


PROGRAMS = {
    "kafka-connect": kafka_connect,
    "kafka-connect-fixed": partial(kafka_connect, *CONNECT_DEAD_LETTERS),
    "quarkus": quarkus,
    "quarkus-fixed": partial(quarkus, *QUARKUS_DEAD_LETTERS, *QUARKUS_PATIENCE),
    "quarkus-mailer": partial(
        quarkus_with_mailer, "mp.messaging.incoming.orders.failure-strategy=ignore"
    ),
    "quarkus-mailer-fixed": partial(quarkus_with_mailer, *QUARKUS_RETRIES),
    "spring-send": partial(spring_kafka, *SPRING_DEAD_LETTERS, "billing.waits-for-send=false"),
    "spring-send-fixed": partial(spring_kafka, *SPRING_DEAD_LETTERS),
    "spring-json": spring_kafka,
    "spring-json-fixed": partial(spring_kafka, *SPRING_DEAD_LETTERS),
    "streams-totals": kafka_streams,
    "streams-totals-fixed": partial(kafka_streams, "processing.guarantee=exactly_once_v2"),
}


def _connect_command(libs, archive_flag):
    path = os.pathsep.join(map(str, sorted(libs.glob("*.jar"))))
    quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"
    main_class = "org.apache.kafka.connect.cli.ConnectStandalone"
    return [*JVM, archive_flag, quiet, "-cp", path, main_class]


def _write_connect_files(sources, folder, settings):
    """Write the properties of the worker and of the connector, and return their paths."""
    plugin = apache.jars(environments.CACHE / f"connect-file-{FILE_CONNECTOR[2]}", [FILE_CONNECTOR])
    # Connect reads `plugin.path` before it has the provider that replaces variables.
    additions = [[f"plugin.path={plugin.parent}"], settings]
    for source, lines in zip(sources, additions, strict=True):
        (folder / source.name).write_text("\n".join([source.read_text(), *lines]))
    return [folder / source.name for source in sources]


def _archive_connect(libs, sources, folder):
    command = _connect_command(libs, f"-XX:ArchiveClassesAtExit={folder / 'classes.jsa'}")
    (port,) = free_ports(1)
    command += _write_connect_files(sources, folder, ())
    services.run_once(command, {"KBROKER_DRILL_PORT": str(port)}, "connect-billing")


def _quarkus_command(folder, *flags):
    jar = folder / "target/quarkus-app/quarkus-run.jar"
    return [*JVM, *flags, "-Djava.io.tmpdir=.", "-jar", jar]


def _build_quarkus(sources, folder):
    for source in sources:
        shutil.copy(source, folder)
    # Quarkus generates the serializer of dead letters only if the build knows that it is needed.
    flags = [f"-D{each}" for each in ("quarkus.analytics.disabled=true", *QUARKUS_DEAD_LETTERS)]
    subprocess.run(["mvn", "-q", "-B", *flags, "compile", "quarkus:build"], cwd=folder, check=True)
    archive_flag = f"-XX:ArchiveClassesAtExit={folder / 'classes.jsa'}"
    services.run_once(_quarkus_command(folder, archive_flag), {})
