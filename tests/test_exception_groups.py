"""No `except*` handler may raise: before Python 3.11.4, its exception is wrapped in a group."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parent.parent
FOLDERS = ("kbroker", "wire", "storage", "controller")
LOGGING = {"debug", "info", "warning", "error", "exception"}


def handlers(text: str) -> list[ast.ExceptHandler]:
    if not re.search(r"except[\s\\]*\*", text):  # few files need the slow parser
        return []
    tries = [each for each in ast.walk(ast.parse(text)) if isinstance(each, ast.TryStar)]
    return [handler for each in tries for handler in each.handlers]


def what_may_raise(handler: ast.ExceptHandler) -> list[str]:
    """Return a handler's `raise`, `assert` and `await`, and its calls other than logging."""
    found = []
    for node in (inner for statement in handler.body for inner in ast.walk(statement)):
        is_call = isinstance(node, ast.Call) and not (
            isinstance(node.func, ast.Attribute) and node.func.attr in LOGGING
        )
        if is_call or isinstance(node, ast.Raise | ast.Assert | ast.Await):
            found.append(ast.unparse(node))
    return found


@pytest.mark.slow
def test_no_except_star_handler_in_the_source_can_raise() -> None:
    sources = {
        path.relative_to(ROOT): path.read_text("utf-8")
        for folder in FOLDERS
        for path in (ROOT / folder).rglob("*.py")
    }
    assert sources
    for path, text in sources.items():
        for handler in handlers(text):
            assert not what_may_raise(handler), f"{path}:{handler.lineno}"


@pytest.mark.parametrize(
    ("body", "found"),
    [
        ("pass", []),
        ("log.info('closing %s', group)", []),
        ("raise", ["raise"]),
        ("raise ValueError(str(group)) from None", ["raise ValueError(str(group)) from None"]),
        ("if group:\n        fail(group)", ["fail(group)"]),
        ("assert group", ["assert group"]),
    ],
)
def test_the_checker_finds_statements_that_may_raise_in_an_except_star_handler(
    body: str, found: list[str]
) -> None:
    (handler,) = handlers(f"try:\n    work()\nexcept* OSError as group:\n    {body}\n")
    assert what_may_raise(handler)[: len(found)] == found
    assert bool(what_may_raise(handler)) is bool(found)
