"""Turn the tests of behaviour/ and clients/ into checks, as pytest runs them."""

import re
import time
from dataclasses import replace
from itertools import starmap
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from kbroker.compat.fatal import FatalRequest
from kbroker.compat.kit.waiting import WaitTimeout
from kbroker.compat.marks import Timed
from kbroker.compat.reports.areas import area_of_test
from kbroker.compat.reports.circumstances import leaves
from kbroker.compat.reports.history import History
from kbroker.compat.reports.results import (
    NULL_OR_EMPTY,
    OTHER_VALUES,
    Check,
    Difference,
    Exchange,
    Field,
    Obstacle,
    Outcome,
)
from kbroker.compat.served import NotServed
from kbroker.compat.tree import error_name, tree_of
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterator

    from kbroker.compat.raw import Connector
    from kbroker.compat.tree import Tree

COMMAND = Path(__file__).resolve().parent
SUITE = COMMAND.parent
# What kept a test from a verdict, by the cause of its skip.
OBSTACLES: dict[type, Obstacle] = {FatalRequest: Obstacle.CRASH, TimeoutError: Obstacle.TOO_SLOW}
# Stock clients say so if the broker does not advertise an API that they need.
UNSUPPORTED_BY_CLIENTS = re.compile(r"_UNSUPPORTED_FEATURE|IncompatibleBrokerVersion")
# Helpers that prepare a test. A failure in one says nothing about the test's subject.
PREPARATIONS = {"make_topic", "create_topic", "coordinate", "prepared"}
# Baselines name a failed statement, and have a preferred version as a plain number.
PREFERRED = re.compile(r"Prefer\((\d+)[^()]*\)")
USUALLY_EMPTY = {"node_endpoints", "headers", "error_message", "throttle_time_ms"}
EMPTY: tuple[object, ...] = (None, "", b"", [])
TEXT_CHARACTERS_MAX = 2000
WAITS_IN_VAIN = TimeoutError, WaitTimeout, pytest.fail.Exception  # the last is the time limit's


def planned_check(nodeid: str, reason: str = "") -> Check:
    """Return the check of a test that has not run, to list or select it, or to report why."""
    path, _, name = nodeid.partition("::")
    folder, module = f"/{path}".removesuffix(".py").split("/")[-2:]
    check_id = f"{folder}.{module.removeprefix('test_')}/{name}"
    return Check(check_id, area_of_test(check_id), reason=reason)


class Observer:
    """A pytest plugin that calls `on_check` once for each test, after its teardown."""

    def __init__(self, connector: Connector, on_check: Callable[[Check], None]) -> None:
        self._connector = connector
        self._on_check = on_check
        self._check: Check | None = None
        self._compared: Field | None = None
        self._mismatches: tuple[str, ...] = ()
        self._is_of_seconds, self._began = False, 0.0
        self._pairs: list[tuple[object, object]] = []  # the expected and actual values that differ

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_logstart(self, nodeid: str) -> None:
        self._check, self._began = planned_check(nodeid), time.monotonic()
        self._compared = self._connector.latest = None
        self._connector.history.clear()

    def pytest_assertrepr_compare(self, op: str, left: object, right: object) -> None:
        expected = _text(right) if op in ("==", "is") else f"{op} {_text(right)}"
        self._compared = Field("", expected, _text(left))
        self._is_of_seconds = float in (type(left), type(right))
        self._mismatches = mismatches(right, left) if op == "==" else (OTHER_VALUES,)
        self._pairs = list(_unequal(right, left)) if op == "==" else []

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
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
            check.reason, cause = str(call.excinfo.value), call.excinfo.value.__cause__
            check.obstacle = OBSTACLES.get(type(cause))
            if type(cause) is NotServed:
                check.outcome = Outcome.NOT_SUPPORTED
        elif UNSUPPORTED_BY_CLIENTS.search(text := call.excinfo.exconly()):
            check.outcome, check.reason = Outcome.NOT_SUPPORTED, text.splitlines()[0]
        else:
            difference = self._difference(call.excinfo, is_setup=call.when == "setup")
            if not difference.is_preparation:
                shows, marks = (declared(item, name) for name in ("shows", "marked"))
                difference = replace(difference, shows=shows, marks=marks | difference.marks)
            check.differences.append(difference)
            if difference.is_preparation:
                check.reason = f"a preparation failed: {difference.place}"
            else:
                check.outcome = Outcome.DIFFERENT
        return report

    def _difference(
        self, failure: pytest.ExceptionInfo[BaseException], *, is_setup: bool
    ) -> Difference:
        own = [entry for entry in failure.traceback if _is_of_a_test(Path(entry.path).resolve())]
        own = own or [failure.traceback[-1]]
        innermost = next((e for e in own[::-1] if Path(e.path).name != "waiting.py"), own[-1])
        helper = next((entry.name for entry in own if entry.name in PREPARATIONS), None)
        is_preparation = is_setup or helper is not None
        statements = [" ".join(str(entry.statement).split()) for entry in own]
        statements = [PREFERRED.sub(r"\1", text) for text in statements]
        place = f"in {helper or own[-1].name}" if is_preparation else f"at {statements[0][:200]}"
        calls = (f"{entry.name}: {text}" for entry, text in zip(own, statements, strict=True))
        exchange: dict[str, Any] = {}
        assert self._check is not None
        # In a stock client's test, raw requests only prepare.
        latest = self._connector.latest
        if latest is not None and (is_preparation or self._check.area != "clients"):
            request, version, response = latest
            exchange = {
                "api": API_TABLE[request.API_KEY or 0].name,
                "version": version,
                "request": tree_of(request, version),
                "actual": "no response" if response is None else tree_of(response, version),
            }
        compared = self._compared if failure.type is AssertionError else None
        awaited = failure.value.compared if isinstance(failure.value, WaitTimeout) else ()
        if awaited and not isinstance(awaited[0], bool):  # a condition tells no values
            self.pytest_assertrepr_compare("==", *awaited[::-1])
            compared = self._compared
        pairs = self._pairs if compared else []
        # Of several wrong codes, a missing error is the gravest.
        codes = max(starmap(_codes, pairs), key=lambda one: (one[1:] == ("NONE",), one), default=())
        if pairs and exchange and not codes:
            code = Path(innermost.path).read_text("utf-8")
            exchange["sources"] = _sources(pairs[0], exchange["actual"], code)
        text = failure.exconly()[:TEXT_CHARACTERS_MAX]
        if not (exchange or codes or compared) and (reported := _reported(failure.value, text)):
            codes = "NONE", reported
        is_timed = failure.errisinstance(WAITS_IN_VAIN) or bool(compared and self._is_of_seconds)
        return Difference(
            step="",
            fields=(compared,) if compared else (),
            mismatches=self._mismatches if compared else (),
            wrong_values=tuple(_text(actual) for _, actual in pairs),
            failure="\n".join([text, "", *calls]),
            place=f"{failure.typename} {place}",
            codes=codes,
            raised=failure.typename,
            function=innermost.name,
            marks=frozenset([Timed.FAILURE] * is_timed),
            is_preparation=is_preparation,
            before=History(_history(self._connector)).before(exchange.get("request")),
            during=(self._began, time.monotonic()),
            **exchange,
        )


def declared(item: pytest.Item, marker: str) -> frozenset[Any]:
    return frozenset(one for mark in item.iter_markers(marker) for one in mark.args)


def _reported(error: BaseException, text: str) -> str:
    """Return the error code that a stock client reports, or "". Some run in other processes."""
    number = None if isinstance(error, OSError) else getattr(error, "errno", None)
    if error.args and hasattr(error.args[0], "code"):  # librdkafka's own codes are negative
        number = error.args[0].code()
    if isinstance(number, int) and number > 0:
        return error_name(number)
    words = (word for word in re.findall(r"\w+", text) if word != "NONE")
    return next((word for word in words if word in ErrorCode.__members__), "")


def _history(connector: Connector) -> Iterator[Exchange]:
    """Yield the raw requests of the running test before the last, with their responses."""
    earlier = list(connector.history)
    for request, version, response in earlier[:-1] if connector.latest in earlier[-1:] else earlier:
        api = API_TABLE[request.API_KEY or 0].name
        yield Exchange(api, version, tree_of(request, version), tree_of(response, version))


def _is_of_a_test(path: Path) -> bool:
    """Return whether a file is a test or its helper. Hooks and the time limit are neither."""
    return path.is_relative_to(SUITE) and path.parent != COMMAND and path.name != "plugin.py"


def mismatches(expected: object, actual: object) -> tuple[str, ...]:
    """Return the ways in which a test's values differ, to rank it and name it in a baseline."""
    kinds = {_mismatch(*pair) for pair in _unequal(expected, actual)}
    return tuple(sorted(kinds)) or (OTHER_VALUES,)


def _unequal(expected: Any, actual: Any) -> Iterator[tuple[Any, Any]]:
    both = expected, actual
    if all(isinstance(one, dict) for one in both) and expected.keys() == actual.keys():
        for key in expected:
            yield from _unequal(expected[key], actual[key])
    elif all(isinstance(one, list | tuple) for one in both) and len(expected) == len(actual):
        for pair in zip(expected, actual, strict=True):
            yield from _unequal(*pair)
    elif expected != actual:
        yield both


def _mismatch(expected: object, actual: object) -> str:
    if expected in EMPTY and actual in EMPTY:
        return NULL_OR_EMPTY
    return " -> ".join(_codes(expected, actual)) or OTHER_VALUES


def _codes(expected: object, actual: object) -> tuple[str, ...]:
    """Return the names of two values if they are error codes, and else nothing."""
    if isinstance(expected, ErrorCode) and isinstance(actual, int):
        return expected.name, error_name(actual)
    names = tuple(one for one in (expected, actual) if isinstance(one, str))
    return names if len(names) == 2 and set(names) <= ErrorCode.__members__.keys() else ()


def _sources(pair: tuple[object, object], response: Tree, code: str) -> tuple[str, ...]:
    """Return the fields that have a wrong value. Values coincide, so `code` must read those.

    A test may have turned a null into an empty value.
    """
    wrong = pair[1]
    names = {
        name
        for name, value in leaves(response)
        if value == wrong or (value is None and wrong in EMPTY)
        if f".{name}" in code or (value == wrong and not isinstance(value, int))
    }
    return tuple(sorted(names - USUALLY_EMPTY))


def _text(value: object) -> str:
    return repr(value)[:TEXT_CHARACTERS_MAX]
