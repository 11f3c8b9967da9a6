"""The kit's choice of ports. No socket is opened."""

import errno
import functools
import io

import pytest

from kbroker.compat.kit import ports


@pytest.fixture
def refusals(monkeypatch):
    """Make this process xdist's worker 21, and provide the errno with which each port fails."""
    refused = {}

    def bind_sockets(create, host, port, *, both_families):
        assert (host, both_families) == ("127.0.0.1", True)
        if port in refused:
            raise OSError(refused[port], "refused")
        return [io.BytesIO()]

    monkeypatch.setenv("PYTEST_XDIST_WORKER", "gw21")
    monkeypatch.setattr(ports, "bind_sockets", bind_sockets)
    monkeypatch.setattr(ports.secrets, "randbelow", lambda limit: limit - 2)
    # A sequence of its own, so that the other tests of this process keep theirs.
    monkeypatch.setattr(ports, "_ports", functools.cache(ports._ports.__wrapped__))
    return refused


def test_a_worker_goes_round_its_own_range_and_skips_ports_in_use(refusals):
    refusals[13_001] = errno.EADDRINUSE
    assert ports.free_ports(3) == [13_998, 13_999, 13_000]
    assert ports.free_ports(1) == [13_002]


def test_without_xdist_the_process_id_chooses_the_range(refusals, monkeypatch):
    monkeypatch.delenv("PYTEST_XDIST_WORKER")
    monkeypatch.setattr(ports.os, "getpid", lambda: 39)
    assert ports.free_ports(1) == [31_998]  # Linux hands out ports from 32768


def test_no_port_is_returned_twice_if_too_few_are_free(refusals):
    refusals.update(dict.fromkeys(range(13_001, 14_000), errno.EADDRINUSE))
    with pytest.raises(OSError, match="fewer than 2 ports"):
        ports.free_ports(2)


def test_another_error_is_not_taken_for_a_port_in_use(refusals):
    refusals[13_998] = errno.EMFILE
    with pytest.raises(OSError, match="refused"):
        ports.free_ports(1)
