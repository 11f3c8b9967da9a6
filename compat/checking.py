"""Lets `pytest compat --kafka-check` run the checker on the brokers of `compat/brokers.py` too.

A test fails on an error, unless its marker `finds` allows it, as `--allow` would:

    @pytest.mark.finds("commit-past-end", because="it commits offsets without any records")
"""

import json
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from typing import TYPE_CHECKING

from kbroker.config.parsers.allowances import parse_allowance
from kbroker.harness.check.findings import CheckFinding

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

OPTIONS = ("--check", "--control=0")
TIMEOUT_S = 120


class Checks:
    """The brokers that run under the checker, and what they have found during this test."""

    def __init__(self) -> None:
        self.is_on = False
        self._running: dict[object, Mapping[str, str]] = {}
        self._found: list[CheckFinding] = []
        self._seen: dict[str, dict[str, int]] = {}

    @contextmanager
    def switched_on(self) -> Iterator[None]:
        """Check the brokers that start in this block, also without --kafka-check."""
        was_on, self.is_on = self.is_on, True
        try:
            yield
        finally:
            self.is_on = was_on

    def watch(self, broker: object, variables: Mapping[str, str]) -> None:
        if self.is_on:
            self._running[broker] = variables

    def release(self, broker: object) -> None:
        """Save the findings of a broker that is about to end."""
        if broker in self._running:
            self._collect(self._running.pop(broker))

    def judge(self, allowed: Iterable[str]) -> tuple[bool, str]:
        """Return whether there were errors since the last call, and any report without notes."""
        for variables in self._running.values():
            self._collect(variables)
        allowances = [parse_allowance(each) for each in allowed]
        found = [
            each
            for each in self._found
            if each.level != "note"
            and not any(one.covers(each.rule, each.topic, each.group) for one in allowances)
        ]
        self._found = []
        report = "\n".join(f"kbroker's checker, {each.level} {each}" for each in found)
        return any(each.level == "error" for each in found), report

    def take_seen(self) -> dict[str, dict[str, int]]:
        """Return the checker's counts, for each process that was asked since the last call."""
        seen, self._seen = self._seen, {}
        return seen

    def _collect(self, variables: Mapping[str, str]) -> None:
        address = variables["KBROKER_CONTROL_URL"].removeprefix("http://")
        headers = {"Authorization": f"Bearer {variables['KBROKER_CONTROL_TOKEN']}"}
        with closing(HTTPConnection(address, timeout=TIMEOUT_S)) as connection:
            try:
                connection.request("POST", "/v1/findings", '{"clear": true}', headers)
            except ConnectionRefusedError:
                return  # the test has killed it by a signal of its own
            result = json.load(connection.getresponse())
        self._found += [CheckFinding(**each) for each in result["findings"]]
        self._seen[address] = result["seen"]


CHECKS = Checks()
