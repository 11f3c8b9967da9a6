"""The probes tell a broker that is gone or hangs from one that only pauses."""

import ssl

import pytest

from kbroker.compat.brokers import Address
from kbroker.compat.command import watching
from kbroker.compat.login import LoginFailed

from .scripted import Clock, scripted

REFUSED = ConnectionRefusedError()


@pytest.fixture
def probed(monkeypatch):
    """Provide a function that runs a watch. Each probe is an error, or the seconds it takes."""

    def run(*probes):
        clock, left = Clock(), list(probes)

        def respond(*_):
            probe = left.pop(0)
            if not left:
                watch.__exit__()
            return probe if isinstance(probe, Exception) else clock.sleep(probe) or {}

        monkeypatch.setattr(watching, "time", clock)
        monkeypatch.setattr(watching, "Asker", scripted({"Metadata": respond}))
        watch = watching.Watch(Address(1, "a"))
        watch._hurried.wait = clock.sleep
        watch._run()
        return watch

    return run


@pytest.mark.parametrize(
    ("probes", "failure"),
    [
        ([REFUSED] * 3, None),
        ([REFUSED] * 4, "refuses connections"),
        ([REFUSED] * 3 + [0] + [REFUSED] * 3, None),
        ([TimeoutError(), *[REFUSED] * 4], "does not respond"),
    ],
)
def test_a_broker_fails_after_four_errors_in_a_row_or_one_timeout(probed, probes, failure):
    assert probed(*probes).failure == failure


def test_a_broker_was_last_well_when_its_last_good_probe_began(probed):
    assert probed(0, 1, REFUSED).well_at == 1


def test_only_a_probe_that_is_over_two_seconds_late_is_a_pause(probed):
    assert probed(2, 2).longest_pause(0, 99) == 0
    watch = probed(2.25, 0, 7.5)
    periods = (0, 99), (0, 0), (2.75, 3), (3, 3), (3, 3.25), (12, 99)
    assert [watch.longest_pause(*period) for period in periods] == [8, 2.75, 2.75, 0, 8, 0]


@pytest.mark.parametrize("change", [{"well_at": 99}, {"failure": "is gone"}])
def test_settling_waits_for_a_new_probe_or_a_failure(probed, change):
    watch = probed(1)
    watching.time.sleep = lambda _: vars(watch).update(change)
    watch.settle()
    assert change.items() <= vars(watch).items()


@pytest.mark.parametrize(
    ("error", "said"),
    [
        (LoginFailed("why"), "refuses the login: why"),
        (ConnectionResetError(), "closes connections without a response"),
        (OSError(1, "why"), "cannot be reached: why"),
        (ValueError("why"), "sends responses that cannot be used: why"),
    ],
)
def test_a_failure_is_described_by_its_kind(error, said):
    assert watching.describe_failure(error) == said


def test_a_tls_failure_is_described_with_its_reason():
    error = ssl.SSLError()
    error.reason = "WHY"
    assert watching.describe_failure(error) == "fails the TLS handshake: WHY"
