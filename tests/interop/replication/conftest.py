"""A JVM for Apache Kafka's tools, and the Java programs of these tests."""

import pytest

from kbroker.compat.tool_process import ToolProcess, shared
from tests.interop.replication.storm import compile_clients


@pytest.fixture(scope="session")
def tools() -> ToolProcess:
    return shared()


@pytest.fixture(scope="session")
def java_classes(tmp_path_factory):
    return compile_clients(tmp_path_factory.mktemp("classes"))
