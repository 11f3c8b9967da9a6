"""A preparation that has only ever timed out waits briefly."""

from contextlib import suppress

from kbroker.compat.guard import Guard
from kbroker.compat.kit.waiting import WaitTimeout
from kbroker.compat.patience import forget_waits, patience
from kbroker.compat.raw import RawClient, Terms


def wait(name, *, works, error=TimeoutError):
    with suppress(TimeoutError, WaitTimeout), patience(name) as timeout_s:
        if not works:
            raise error
    return timeout_s


def test_a_wait_is_short_from_its_first_timeout_until_it_works(monkeypatch, tmp_path):
    monkeypatch.setattr(RawClient, "terms", Terms(Guard(""), None, 30, waits=tmp_path))
    assert [wait("a", works=works) for works in (0, 0, 1, 0, 0)] == [30, 3, 3, 30, 30]
    assert [wait("b", works=False, error=WaitTimeout(30, "")) for _ in range(2)] == [30, 3]
    forget_waits()  # a coordinator that loaded before a restart may never load after it
    assert [wait("a", works=False) for _ in range(2)] == [30, 3]
