"""A user's tests pass with the installed wheel. `-rP` shows the times of their starts."""

import shutil

import pytest

from .wine import HERE

pytestmark = pytest.mark.full


@pytest.mark.parametrize("source", [HERE, HERE.parent / "installs"], ids=["cluster", "installs"])
def test_a_users_tests_pass(windows, source, tmp_path):
    shutil.copy(source / "user_tests.py", tmp_path)

    output = windows.run("-m", "pytest", "-q", "-rP", "user_tests.py", cwd=tmp_path)

    print(output)
    assert " passed" in output
    assert " skipped" not in output
