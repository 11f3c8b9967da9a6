"""Builds the Java programs of these tests, and tells when a program has read a topic."""

import os
from pathlib import Path

from kbroker.compat import apache
from tests.kit.jars import client_libs

JAVA = Path(__file__).parent / "java"
JVM = ("java", "-Xmx1G", *apache.SHORT_RUN)


def java_command(name, folder):
    apache.compile_java([JAVA / f"{name}.java"], folder)
    return [*JVM, "-cp", f"{client_libs()}/*{os.pathsep}{folder}", name]


def has_committed_all(kafka, group, topic, count):
    """Return True if the topic has all records, and the group has committed them."""
    records, found = kafka.records(topic), kafka.groups().get(group)
    offsets = found.offsets if found else {}
    return len(records) >= count and all(
        each.offset < offsets.get((topic, each.partition), 0) for each in records
    )
