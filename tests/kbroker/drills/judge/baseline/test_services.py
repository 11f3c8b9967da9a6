"""Whether both services of a system, orders and payments, have taken part in the baseline run."""

from kbroker.drills.events.observations import Observations, ServiceRound
from kbroker.drills.judge.baseline.services import absent_service, exits_in


def observed(end, payments_exit=None):
    own = {"orders": None, "payments": payments_exit}
    services = {name: ServiceRound(name=name, exit=how) for name, how in own.items()}
    return Observations(end=end, services=services, target="orders")


def test_a_service_that_exits_fails_the_run_unless_it_works_after_a_restart():
    found = absent_service(observed("exits", "exited."), [])
    assert (found.service, "does not keep running" in found.message) == ("payments", True)
    recovered = observed("finished", "exited.")
    assert absent_service(recovered, []) is None
    assert [(each.service, each.level) for each in exits_in(recovered)] == [("payments", "warning")]


def test_a_service_that_shows_no_work_fails_the_run():
    assert absent_service(observed("finished"), ["payments"]).message.startswith("payments never")
