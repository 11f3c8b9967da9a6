"""In a checkout, tests and programs run under their folder's name, not under the package's."""

import ast

from kbroker.compat.plugin import SUITE


def test_no_test_or_program_of_the_suite_has_a_relative_import():
    # It would load a second copy of a module, with other classes and without rewritten assertions.
    paths = [
        path
        for folder in ("behaviour", "clients")
        for pattern in ("test_*.py", "conftest.py")
        for path in (SUITE / folder).glob(pattern)
    ]
    assert paths
    paths.append(SUITE / "differential" / "__main__.py")
    relative = [
        f"{path.name}:{node.lineno}"
        for path in paths
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.ImportFrom) and node.level
    ]
    assert relative == []
