"""pytest imports the suite's tests under their folder's name, which is not the package's."""

import ast

from compat.plugin import SUITE


def test_no_test_or_conftest_of_the_suite_has_a_relative_import():
    # A relative import would load a second copy of the helper, without rewritten assertions.
    paths = [
        path
        for folder in ("behaviour", "clients")
        for pattern in ("test_*.py", "conftest.py")
        for path in (SUITE / folder).glob(pattern)
    ]
    assert paths
    relative = [
        f"{path.name}:{node.lineno}"
        for path in paths
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.ImportFrom) and node.level
    ]
    assert relative == []
