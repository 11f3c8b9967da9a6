"""A preparation that has only ever timed out waits briefly."""

from contextlib import suppress

import pytest

from kbroker.compat.behaviour.transactions import retried
from kbroker.compat.guard import Guard
from kbroker.compat.kit.waiting import WaitTimeout
from kbroker.compat.patience import forget_waits, patience
from kbroker.compat.raw import Connector
from kbroker.wire.errors import ErrorCode


def wait(connector, name, *, works, error=TimeoutError):
    with suppress(TimeoutError, WaitTimeout), patience(connector, name) as timeout_s:
        if not works:
            raise error
    return timeout_s


def test_a_wait_is_short_from_its_first_timeout_until_it_works(tmp_path):
    connector = Connector(Guard(""), None, 30, waits=tmp_path)
    assert [wait(connector, "a", works=works) for works in (0, 0, 1, 0, 0)] == [30, 3, 3, 30, 30]
    assert [wait(connector, "b", works=False, error=WaitTimeout(30, "")) for _ in range(2)] == [
        30,
        3,
    ]
    forget_waits(connector)  # a coordinator that loaded before a restart may never load after it
    assert [wait(connector, "a", works=False) for _ in range(2)] == [30, 3]


def test_a_transaction_coordinator_that_never_loads_is_awaited_once(tmp_path):
    connector = Connector(Guard(""), None, 0.05, waits=tmp_path)
    for limit in (r"0\.05 s", r"0\.005 s"):
        with pytest.raises(WaitTimeout, match=limit):
            retried(
                connector,
                lambda: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
                int,
            )
