"""Tests that use each hook of the plugin. They run with an old release of pytest."""

import pytest


def test_without_the_fixture():
    pass


@pytest.mark.kafka(topics={"orders": 1}, check=True)
@pytest.mark.parametrize("value", [b"first", b"from the spare"])
def test_with_the_fixture(kafka, value):
    kafka.produce("orders", [value])
    assert [each.value for each in kafka.records("orders")] == [value]


@pytest.mark.xfail(strict=True, raises=ZeroDivisionError)
@pytest.mark.kafka(check=True)
def test_that_fails(kafka):
    raise ZeroDivisionError
