"""The limit of file descriptors."""

import resource

from kbroker.common import descriptors


def test_the_open_file_limit_is_raised_even_if_the_system_refuses_the_hard_limit(monkeypatch):
    limits = [256, resource.RLIM_INFINITY]  # the defaults of macOS

    def set_limits(_, wanted):
        if not 0 < wanted[0] <= 10_240:
            raise ValueError("current limit exceeds maximum limit")
        limits[:] = wanted

    monkeypatch.setattr(resource, "getrlimit", lambda _: tuple(limits))
    monkeypatch.setattr(resource, "setrlimit", set_limits)
    descriptors.raise_limit()
    assert limits == [10_240, resource.RLIM_INFINITY]
