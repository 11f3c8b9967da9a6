"""Turn the tests of behaviour/ and clients/ into checks, as pytest runs them."""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from compat.differential.tree import tree_of
from compat.raw import RawClient
from kbroker.wire.api_keys import API_TABLE

from .areas import area_of_test
from .results import Check, Difference, Field, Outcome

if TYPE_CHECKING:
    from collections.abc import Callable, Generator

SUITE = Path(__file__).parents[1]
# A skip with such a reason means that the broker lacks something.
UNSUPPORTED = re.compile(r"is not (served|advertised|finalized)|is refused")
# Stock clients say so if the broker does not advertise an API that they need.
UNSUPPORTED_BY_CLIENTS = re.compile(r"_UNSUPPORTED_FEATURE|IncompatibleBrokerVersion")
# Helpers that prepare a test. A failure in one says nothing about the test's subject.
PREPARATIONS = {"make_topic", "create_topic", "coordinate"}
TEXT_CHARACTERS_MAX = 2000


def planned_check(nodeid: str, reason: str = "") -> Check:
    """Return the check of a test that has not run, to list or select it, or to report why."""
    path, _, name = nodeid.partition("::")
    folder, module = path.removesuffix(".py").split("/")[-2:]
    check_id = f"{folder}.{module.removeprefix('test_')}/{name}"
    return Check(check_id, area_of_test(check_id), reason=reason)


class Observer:
    """A pytest plugin that calls `on_check` once for each test, after its teardown."""

    def __init__(self, on_check: Callable[[Check], None]) -> None:
        self._on_check = on_check
        self._check: Check | None = None
        self._compared: Field | None = None

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_logstart(self, nodeid: str) -> None:
        self._check = planned_check(nodeid)
        self._compared = RawClient.latest = None

    def pytest_assertrepr_compare(self, op: str, left: object, right: object) -> None:
        expected = _text(right) if op in ("==", "is") else f"{op} {_text(right)}"
        self._compared = Field("", expected, _text(left))

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        check = self._check
        assert check is not None
        if call.when == "teardown":
            self._on_check(check)
        elif call.excinfo is None:
            if call.when == "call":
                check.outcome = Outcome.EQUAL
        elif call.excinfo.errisinstance(pytest.skip.Exception):
            check.reason = str(call.excinfo.value)
            if UNSUPPORTED.search(check.reason):
                check.outcome = Outcome.NOT_SUPPORTED
        elif UNSUPPORTED_BY_CLIENTS.search(text := call.excinfo.exconly()):
            check.outcome, check.reason = Outcome.NOT_SUPPORTED, text.splitlines()[0]
        else:
            difference = self._difference(call.excinfo, is_setup=call.when == "setup")
            check.differences.append(difference)
            if difference.is_preparation:
                check.reason = f"a preparation failed: {difference.place}"
            else:
                check.outcome = Outcome.DIFFERENT
        return report

    def _difference(
        self, failure: pytest.ExceptionInfo[BaseException], *, is_setup: bool
    ) -> Difference:
        own = [entry for entry in failure.traceback if Path(entry.path).is_relative_to(SUITE)]
        own = own or [failure.traceback[-1]]
        helper = next((entry.name for entry in own if entry.name in PREPARATIONS), None)
        is_preparation = is_setup or helper is not None
        statements = [" ".join(str(entry.statement).split()) for entry in own]
        place = f"in {helper or own[-1].name}" if is_preparation else f"at {statements[0][:200]}"
        calls = (f"{entry.name}: {text}" for entry, text in zip(own, statements, strict=True))
        exchange = {}
        if RawClient.latest is not None:
            request, version, response = RawClient.latest
            exchange = {
                "api": API_TABLE[request.API_KEY or 0].name,
                "version": version,
                "request": tree_of(request, version),
                "actual": "no response" if response is None else tree_of(response, version),
            }
        return Difference(
            step="",
            fields=(self._compared,) if self._compared and failure.type is AssertionError else (),
            failure="\n".join([failure.exconly()[:TEXT_CHARACTERS_MAX], "", *calls]),
            place=f"{failure.typename} {place}",
            is_preparation=is_preparation,
            **exchange,
        )


def _text(value: object) -> str:
    return repr(value)[:TEXT_CHARACTERS_MAX]
