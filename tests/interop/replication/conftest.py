"""A JVM for Apache Kafka's tools."""

from __future__ import annotations

import pytest

from kbroker.compat.tool_process import ToolProcess, shared


@pytest.fixture(scope="session")
def tools() -> ToolProcess:
    return shared()
