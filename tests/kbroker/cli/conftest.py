"""Fixtures that start a broker and run commands in this process."""

import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

import pytest

from kbroker.cli import main
from kbroker.testing import broker

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.testing import Kafka


@pytest.fixture(scope="package")
def served() -> Iterator[Kafka]:
    # Tests write records with fixed dates, which a retention check would delete under them.
    settings = {"log.initial.task.delay.ms": "86400000"}
    with broker(topics=("orders:3:retention.ms=100000",), settings=settings) as kafka:
        yield kafka


class Terminal:
    """Runs commands in this process, and reads what they print."""

    def __init__(
        self, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, bootstrap: str
    ) -> None:
        self._capfd = capfd
        self._monkeypatch = monkeypatch
        monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", bootstrap)

    def run(self, *words: str, typed: str | bytes = "", status: int = 0) -> str:
        """Run a command and return its stdout, or its stderr if `status` is not 0."""
        captured = self._run(words, typed, status)
        return captured[1] if status else captured[0]

    def run_with_errors(self, *words: str) -> tuple[str, str]:
        """Run a command that succeeds, and return its standard output and standard error."""
        return self._run(words, "", 0)

    def run_json(self, *words: str) -> Any:
        """Run a command with `--json` and return the parsed output."""
        return json.loads(self._run((*words, "--json"), "", 0)[0])

    def _run(self, words: tuple[str, ...], typed: str | bytes, status: int) -> tuple[str, str]:
        read, write = os.pipe()
        with ThreadPoolExecutor(1) as typist, os.fdopen(read, encoding="utf-8") as stdin:
            # On Windows a pipe holds only 4 KiB.
            typist.submit(_type, write, typed.encode() if isinstance(typed, str) else typed)
            self._monkeypatch.setattr(sys, "stdin", stdin)
            assert main(list(words)) == status
        captured = self._capfd.readouterr()
        return captured.out, captured.err


def _type(pipe: int, typed: bytes) -> None:
    with open(pipe, "wb") as file:
        file.write(typed)


@pytest.fixture
def terminal(
    capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, served: Kafka
) -> Terminal:
    return Terminal(capfd, monkeypatch, served.bootstrap)


@pytest.fixture
def shell(capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Terminal:
    """Return a Terminal whose bootstrap address has no broker."""
    capfd.readouterr()
    return Terminal(capfd, monkeypatch, "127.0.0.1:1")
