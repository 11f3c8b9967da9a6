"""The connection creation rate limit."""

import pytest

from kbroker.broker.requests.rates import SampledRate

LONGEST_S = 1.0


def delay_after(
    times_s: list[float], bound: float, windows: int = 11, window_s: float = 1.0
) -> float:
    rate = SampledRate(windows, window_s)
    for now_s in times_s:
        rate.record(now_s)
    return rate.delay_s(bound, times_s[-1], LONGEST_S)


@pytest.mark.parametrize(
    ("times_s", "bound", "delay_s"),
    [
        ([0.0] * 100, 10, 0.0),  # the rate is measured over at least ten windows of one second
        ([0.0] * 101, 10, 0.1),
        ([0.0] * 105, 10, 0.5),
        ([0.0] * 200, 10, LONGEST_S),
        ([float(second) for second in range(100) for _ in range(9)], 10, 0.0),
        ([float(second) for second in range(100) for _ in range(12)], 10, LONGEST_S),
        ([0.0] * 1000 + [20.0], 10, 0.0),  # the old samples have expired
        ([0.0], 0, LONGEST_S),
    ],
)
def test_connections_over_the_creation_rate_are_delayed(
    times_s: list[float], bound: float, delay_s: float
) -> None:
    assert delay_after(times_s, bound) == pytest.approx(delay_s)


@pytest.mark.parametrize(
    ("times_s", "delay_s"),
    [
        ([0.0] * 100, 0.0),  # the rate is measured over at least five windows of two seconds
        ([0.0] * 101, 0.1),
        ([0.0] * 120 + [1.9], 0.2),  # five windows plus the current one
        ([0.0] * 100 + [2.0], 0.1),  # the first window is complete and still counts
        ([0.0] * 100 + [3.0] * 11, 0.1),  # one second into the second window
        ([0.0] * 1000 + [12.0], 0.0),  # the samples expire after six windows
        ([0.0] * 120 + [11.9], 0.2),  # but not earlier
    ],
)
def test_the_connection_rate_is_measured_over_the_configured_windows(
    times_s: list[float], delay_s: float
) -> None:
    assert delay_after(times_s, 10, 6, 2.0) == pytest.approx(delay_s)
