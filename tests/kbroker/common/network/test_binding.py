"""Binding a port in both address families, and on machines without IPv6."""

import errno
import os
import socket
from contextlib import ExitStack, contextmanager

import pytest

from kbroker.common.network.binding import bind_sockets, failure_text
from tests.kit.ipv6 import needs_ipv6


@contextmanager
def bound(host, port=0, create=socket.socket, both_families=True):
    with ExitStack() as stack:
        sockets = bind_sockets(create, host, port, both_families=both_families)
        yield [stack.enter_context(each).getsockname()[:2] for each in sockets]


def failing(step, number):
    """Return a class of sockets for which a step fails with IPv6."""

    class Socket(socket.socket):
        def __init__(self, family, kind):
            self.fail_in("create", family)
            super().__init__(family, kind)

        def bind(self, address):
            self.fail_in("bind", self.family)
            super().bind(address)

        def fail_in(self, now, family):
            if (now, family) == (step, socket.AF_INET6):
                raise OSError(number, os.strerror(number))

    return Socket


WITHOUT_IPV6 = [
    failing("create", errno.EAFNOSUPPORT),
    failing("create", errno.EPERM),
    failing("bind", errno.EADDRNOTAVAIL),
]


@needs_ipv6
@pytest.mark.parametrize(
    ("host", "hosts"),
    [
        ("127.0.0.1", ["127.0.0.1", "::1"]),
        ("", ["0.0.0.0", "::"]),
        ("0.0.0.0", ["0.0.0.0", "::"]),
        ("::", ["::", "0.0.0.0"]),
        ("::1", ["::1"]),
    ],
)
def test_both_families_get_the_same_free_port(host, hosts):
    with bound(host) as addresses:
        assert addresses == [(each, addresses[0][1]) for each in hosts]
    with bound(host, both_families=False) as addresses:
        assert [each for each, _ in addresses] == hosts[:1]


@pytest.mark.parametrize("create", WITHOUT_IPV6)
@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0"])
def test_without_ipv6_only_ipv4_is_bound(create, host):
    with bound(host, create=create) as addresses:
        assert [each for each, _ in addresses] == [host]


@pytest.mark.parametrize("create", WITHOUT_IPV6)
@pytest.mark.parametrize("host", ["::1", "::"])
def test_without_ipv6_an_ipv6_host_is_an_error(create, host):
    with pytest.raises(OSError):  # noqa: PT011  # each has its own error
        bind_sockets(create, host, 0, both_families=True)


def test_a_lack_of_descriptors_is_not_taken_for_a_lack_of_ipv6():
    with pytest.raises(OSError, match=str(errno.EMFILE)):
        bind_sockets(failing("create", errno.EMFILE), "127.0.0.1", 0, both_families=True)


@needs_ipv6
@pytest.mark.parametrize(("host", "named"), [("127.0.0.1", "[::1]"), ("0.0.0.0", "[::]")])
def test_a_port_that_is_taken_only_on_ipv6_is_an_error_that_names_the_address(host, named):
    with ExitStack() as stack:
        ipv4, ipv6 = bind_sockets(socket.socket, "127.0.0.1", 0, both_families=True)
        port = stack.enter_context(ipv6).getsockname()[1]
        ipv6.listen()
        ipv4.close()
        with pytest.raises(OSError, match=str(errno.EADDRINUSE)) as caught:
            bind_sockets(socket.socket, host, port, both_families=True)
        assert failure_text(caught.value, host, port) == f"{named}:{port}: Address already in use"
