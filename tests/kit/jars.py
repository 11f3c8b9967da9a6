"""The jars of Apache Kafka's client, Streams and Connect, fetched on first use."""

from typing import TYPE_CHECKING

from kbroker.compat.apache import chosen, kafka_jars

if TYPE_CHECKING:
    from pathlib import Path


def streams_libs() -> Path:
    """Return the folder with the chosen release's jars for Kafka Streams programs."""
    return kafka_jars(chosen().version, "kafka-streams", folder="streams")


def connect_libs() -> tuple[Path, Path]:
    """Return the jar folders of the chosen release's Kafka Connect and of the file connector.

    The connector is of 4.3, which runs on later releases too.
    """
    runtime = kafka_jars(chosen().version, "connect-runtime", folder="connect")
    return runtime, kafka_jars("4.3.0", "connect-file", folder="connect-file")


def client_libs(version: str | None = None) -> Path:
    """Return the folder with the jars of the Java client alone, in any version."""
    return kafka_jars(version or chosen().version, "kafka-clients", folder="clients")
