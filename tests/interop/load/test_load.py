"""The abuse run and the soak, short for every change and long on demand.

They assert only what does not depend on the machine: well-behaved clients are served, nothing is
lost, and memory, descriptors and threads are bounded and released.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.interop.load import abuse, soak

if TYPE_CHECKING:
    from kbroker.compat.fixtures import NewBroker

THREADS_MAX = 64  # of fixed pools
TIMES = ("produce", "fetch", "produced", "consumed")


@pytest.mark.parametrize(
    ("connections", "seconds"),
    [
        pytest.param(500, 1.0),
        pytest.param(5000, 20.0, marks=pytest.mark.full),
    ],
)
def test_the_broker_stays_healthy_under_many_misbehaving_connections(
    new_broker: NewBroker, connections: int, seconds: float
) -> None:
    broker = new_broker()
    report = abuse.run(broker, connections, seconds)
    assert all(each.holds for each in report.verdicts()), report.text()
    assert broker.stop() == 0, broker.log_tail()


@pytest.mark.full
def test_a_short_soak_run_is_correct_and_keeps_memory_flat(new_broker: NewBroker) -> None:
    """Only memory can be flat in so short a run, since retention has just begun."""
    broker = new_broker(soak.SETTINGS)
    report = soak.run(broker, 12.0, 1.0)
    right, memory, *_ = report.verdicts()
    assert right.holds, report.text()
    assert memory.holds, report.text()
    assert max(report.values["threads"]) <= THREADS_MAX
    assert broker.stop() == 0, broker.log_tail()


@pytest.mark.full
def test_a_five_minute_soak_run_is_correct_and_keeps_resource_use_flat(
    new_broker: NewBroker,
) -> None:
    """Timings are not checked, since they depend on the machine's load."""
    broker = new_broker(soak.SETTINGS)
    report = soak.run(broker, 300.0, 5.0)
    found = [each for each in report.verdicts() if not each.title.startswith(TIMES)]
    assert all(each.holds for each in found), report.text()
    assert broker.stop() == 0, broker.log_tail()
