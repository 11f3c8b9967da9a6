"""A mark for tests that need ::1."""

import socket

import pytest


def _has_loopback():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


needs_ipv6 = pytest.mark.skipif(not _has_loopback(), reason="IPv6 is switched off")
