"""Kafka's configuration classes, for the tests of this folder."""

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from tests.interop.configs.kafka_configs import KafkaConfigs

if TYPE_CHECKING:
    from collections.abc import Iterator


@pytest.fixture(scope="session")
def kafka(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KafkaConfigs]:
    sources = (Path(__file__).parent / "java").glob("*.java")
    classes = apache.compile_java(sources, tmp_path_factory.mktemp("configs"))
    command = apache.java_command("Configs", flags=apache.SHORT_RUN, classes=classes)
    with KafkaConfigs(command) as configs:
        yield configs
