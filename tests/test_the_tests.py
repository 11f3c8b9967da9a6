"""No test swallows its own assertions, imports another test module, or ignores its clock."""

import ast
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

ROOT = Path(__file__).resolve().parent.parent
FILES = [path for folder in ("tests", "compat") for path in sorted((ROOT / folder).rglob("*.py"))]
# Exception types that also catch a failed assertion.
BROAD = {"AssertionError", "Exception", "BaseException", "ExceptionGroup", "BaseExceptionGroup"}


def names_in(node: ast.expr | None) -> set[str]:
    """Return the names of the exceptions that a handler catches. A bare one catches all."""
    if node is None:
        return {"BaseException"}
    return {ast.unparse(each).rpartition(".")[2] for each in getattr(node, "elts", [node])}


def is_broad(node: ast.With | ast.AsyncWith) -> bool:
    """Return whether a `with` uses `suppress` or `pytest.raises` with a broad exception type."""
    for item in node.items:
        call = item.context_expr
        if isinstance(call, ast.Call):
            name = ast.unparse(call.func).rpartition(".")[2]
            if name in ("suppress", "raises") and any(names_in(a) & BROAD for a in call.args):
                return True
    return False


def swallows(node: ast.AST) -> bool:
    if isinstance(node, (ast.Try, ast.TryStar)):
        return any(
            names_in(handler.type) & BROAD
            and not any(isinstance(each, ast.Raise) for each in handler.body)
            for handler in node.handlers
        )
    return isinstance(node, (ast.With, ast.AsyncWith)) and is_broad(node)


def swallowed(nodes: Iterable[ast.AST]) -> Iterator[int]:
    """Yield the lines of assertions whose failure would be caught."""
    for node in nodes:
        if not swallows(node):
            continue
        for statement in node.body:  # type: ignore[attr-defined]
            for each in ast.walk(statement):
                if isinstance(each, ast.Assert):
                    yield each.lineno


def borrowed(nodes: Iterable[ast.AST]) -> Iterator[str]:
    """Yield the names of imported test modules."""
    for node in nodes:
        names: list[str] = []
        if isinstance(node, ast.ImportFrom):
            names = [node.module or "", *(alias.name for alias in node.names)]
        elif isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
        yield from (name for name in names if name.startswith("test_") or ".test_" in name)


def ignored_clocks(nodes: Iterable[ast.AST]) -> Iterator[str]:
    """Find clocks in `usefixtures`. pytest-trio only uses a clock that is a test's argument."""
    for node in nodes:
        match node:
            case ast.Call(func=ast.Attribute(attr="usefixtures"), args=args):
                names = (each.value for each in args if isinstance(each, ast.Constant))
                yield from (name for name in names if name in ("autojump_clock", "mock_clock"))


def test_the_checker_finds_a_clock_fixture_that_usefixtures_would_ignore() -> None:
    tree = ast.parse("pytestmark = pytest.mark.usefixtures('other', 'autojump_clock')")
    assert list(ignored_clocks(ast.walk(tree))) == ["autojump_clock"]


@pytest.mark.parametrize(
    ("source", "lines"),
    [
        ("try:\n    assert x\nexcept Exception:\n    pass\n", [2]),
        ("try:\n    assert x\nexcept:\n    pass\n", [2]),
        ("try:\n    assert x\nexcept* (OSError, AssertionError):\n    if y:\n        raise\n", [2]),
        ("try:\n    assert x\nexcept Exception:\n    raise\n", []),
        ("try:\n    assert x\nexcept OSError:\n    pass\n", []),
        ("try:\n    f()\nexcept Exception:\n    assert x\n", []),
        ("with suppress(AssertionError):\n    for y in x:\n        assert y\n", [3]),
        ("with pytest.raises(Exception, match='a'):\n    assert x\n", [2]),
        ("with contextlib.suppress(OSError):\n    assert x\n", []),
    ],
)
def test_the_checker_finds_an_assertion_that_an_except_clause_swallows(
    source: str, lines: list[int]
) -> None:
    assert list(swallowed(ast.walk(ast.parse(source)))) == lines


@pytest.mark.parametrize(
    ("source", "found"),
    [
        ("from .test_x import y", ["test_x"]),
        ("from tests.a.test_x import y", ["tests.a.test_x"]),
        ("from . import test_x", ["test_x"]),
        ("import tests.test_x", ["tests.test_x"]),
        ("from kbroker.testing import broker", []),
    ],
)
def test_the_checker_finds_imports_from_other_test_modules(source: str, found: list[str]) -> None:
    assert list(borrowed(ast.walk(ast.parse(source)))) == found


@pytest.mark.slow
def test_no_test_swallows_assertions_imports_a_test_module_or_ignores_its_clock() -> None:
    found = {}
    for path in FILES:
        nodes = list(ast.walk(ast.parse(path.read_text("utf-8"))))
        found[path.relative_to(ROOT).as_posix()] = [
            *swallowed(nodes),
            *borrowed(nodes),
            *ignored_clocks(nodes),
        ]
    assert "tests/test_the_tests.py" in found
    assert {path: what for path, what in found.items() if what} == {}
