"""Turn the tests of behaviour/ and clients/ into checks, as pytest runs them."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from compat.differential.tree import tree_of
from compat.raw import RawClient
from kbroker.wire.api_keys import API_TABLE

from .areas import area_of_test
from .results import Check, Difference, Field, Outcome

if TYPE_CHECKING:
    from collections.abc import Callable, Generator

# A skip with such a reason means that the broker lacks something.
UNSUPPORTED = re.compile(r"is not (served|advertised|finalized)|is refused")
TEXT_CHARACTERS_MAX = 4000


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
        else:
            check.outcome = Outcome.DIFFERENT
            check.differences.append(self._difference(call.excinfo))
        return report

    def _difference(self, failure: pytest.ExceptionInfo[BaseException]) -> Difference:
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
            fields=(self._compared,) if self._compared else (),
            failure=failure.exconly()[:TEXT_CHARACTERS_MAX],
            **exchange,
        )


def _text(value: object) -> str:
    return repr(value)[:TEXT_CHARACTERS_MAX]
