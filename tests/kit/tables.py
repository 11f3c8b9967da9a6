"""Checks a large table in one test."""

import functools
import inspect
from annotationlib import Format


def for_each_row(names, rows):
    """Return a decorator like `pytest.mark.parametrize`, but for one test that loops over the rows.

    pytest spends about 5 ms on a test, so this is for hundreds of rows that take less. The rows
    share the test's fixtures. The first failure ends the test, and a note gives its row.
    """
    is_single = isinstance(names, str)
    names = (names,) if is_single else names
    table = [dict(zip(names, (row,) if is_single else row, strict=True)) for row in rows]
    assert table, "the table is empty"

    def decorate(check):
        assert not inspect.iscoroutinefunction(check), "nothing would await the rows"

        @functools.wraps(check)
        def test(**fixtures):
            for row in table:
                try:
                    check(**row, **fixtures)
                except BaseException as error:  # pytest.raises fails with no Exception
                    error.add_note("\n".join(f"{name} = {row[name]!r:.300}" for name in names))
                    raise

        parameters = inspect.signature(check, annotation_format=Format.STRING).parameters
        others = [each for each in parameters.values() if each.name not in names]
        test.__signature__ = inspect.Signature(others)
        return test

    return decorate
