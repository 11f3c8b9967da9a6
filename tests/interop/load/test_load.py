"""The abuse run and the soak, short for every change and long on demand.

They assert only what does not depend on the machine: well-behaved clients are served, nothing is
lost, and memory, descriptors and threads are bounded and released.
"""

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


@pytest.mark.parametrize(
    ("later_rate", "later_mb", "is_flat"),
    [(40, 750, True), (40, 1500, False), (160, 1500, True), (160, 9000, False), (10, 750, True)],
)
def test_stored_data_is_flat_only_if_it_grows_no_more_than_the_rate_of_writes(
    later_rate: float, later_mb: float, is_flat: bool
) -> None:
    values = {each.name: [1.0] * 20 for each in soak.SERIES}
    values["produced_mb_per_s"] = [40.0] * 12 + [later_rate] * 8
    values["data_mb"] = [740.0] * 12 + [later_mb] * 8
    done = {"topics": {"topics": 1}, "come-and-go": {"members": 1}}
    verdicts = soak.SoakReport("kbroker", 300, values=values, done=done).verdicts()
    assert [each.holds for each in verdicts if each.title == "data_mb is flat"] == [is_flat]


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
