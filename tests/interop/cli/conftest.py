"""Fixtures that run kbroker's command line as a separate process, as a user does."""

import json
import os
import subprocess
import sys
from typing import TYPE_CHECKING, Any

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.compat.tool_process import run_tool

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker


def kbroker(bootstrap: str, *words: object, stdin: str | None = None, status: int = 0) -> str:
    """Run a command and return its stdout, or its stderr if `status` is not 0."""
    done = subprocess.run(
        [sys.executable, "-m", "kbroker", *map(str, words)],
        input=stdin,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
        env={**os.environ, "KAFKA_BOOTSTRAP_SERVERS": bootstrap},
    )
    assert done.returncode == status, f"{words} ended with {done.returncode}: {done.stderr}"
    return done.stderr if status else done.stdout


@pytest.fixture
def ours(broker: Broker) -> Callable[..., str]:
    """Provide a function that runs a kbroker command and returns its output."""

    def run(*words: object, stdin: str | None = None, status: int = 0) -> str:
        return kbroker(broker.bootstrap, *words, stdin=stdin, status=status)

    return run


@pytest.fixture
def ours_json(broker: Broker) -> Callable[..., Any]:
    """Provide a function that runs a kbroker command with --json and parses its output."""
    return lambda *words: json.loads(kbroker(broker.bootstrap, *words, "--json"))


@pytest.fixture
def theirs(broker: Broker) -> Callable[..., str]:
    """Provide a function that runs one of Apache Kafka's tools and returns its output."""

    def run(tool: str, *arguments: object, stdin: str | None = None) -> str:
        given = [str(argument) for argument in arguments]
        return run_tool(tool, "--bootstrap-server", broker.bootstrap, *given, stdin=stdin)

    return run


@pytest.fixture
def new_topic(ours: Callable[..., str], unique: Callable[[str], str]) -> Callable[..., str]:
    """`new_topic(partitions)` makes a topic and gives its name."""

    def create(partitions: int = 1, configs: str = "") -> str:
        name = unique("cli")
        ours("topics", "create", f"{name}:{partitions}:{configs}")
        # Apache Kafka responds before the partitions have leaders. This command waits for them.
        ours("topics", "offsets", name)
        return name

    return create
