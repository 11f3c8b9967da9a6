"""The calm run of orders, which writes to placed, and payments, which only reads that."""

import pytest

from kbroker.drills.events.played import Played, ServiceRound
from kbroker.drills.judge.calm.services import absent_service, exits_in
from kbroker.drills.judge.calm.unchecked import unchecked_by, unverifiable_promise
from kbroker.drills.judge.compare.outputs import Output
from kbroker.drills.judge.topology import Connections, Topology
from tests.kbroker.drills.samples import (
    baseline_of,
    profile,
    reference_with,
    service,
    system_options,
)

CHAIN = Topology({"orders": Connections({"in"}, {"placed"}), "payments": Connections({"placed"})})


def asked(own=None, **shared):
    return system_options([service("orders"), service("payments", **own or {})], **shared)


def played(end, payments_exit=None):
    own = {"orders": None, "payments": payments_exit}
    services = {name: ServiceRound(name=name, exit=how) for name, how in own.items()}
    return Played(end=end, services=services, target="orders")


def calm_with(*sources, seen=None, topology=CHAIN):
    """Return the reference of a calm run that had one result in each of these places."""
    return reference_with(
        baseline_of([Output(each, None, b"1") for each in sources]), seen, topology
    )


def test_a_service_that_exits_fails_the_run_unless_it_works_after_a_restart():
    found = absent_service(played("exits", "exited."), [])
    assert (found.service, "does not keep running" in found.message) == ("payments", True)
    recovered = played("finished", "exited.")
    assert absent_service(recovered, []) is None
    assert [(each.service, each.level) for each in exits_in(recovered)] == [("payments", "warning")]


def test_a_service_that_shows_no_work_fails_the_run():
    assert absent_service(played("finished"), ["payments"]).message.startswith("payments never")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (asked(expect="exactly-once"), "exactly-once cannot be checked"),
        (asked({"expect": "exactly-once"}), "The promise of payments cannot be checked"),
        (asked(exactly_once=["plced"]), "the calm run wrote no result there"),
    ],
)
def test_a_promise_under_which_no_result_falls_fails_the_run(options, message):
    assert message in unverifiable_promise(options, calm_with("placed")).message
    if not options.exactly_once:
        assert unverifiable_promise(options, calm_with("placed", "payments:results")) is None


def test_exactly_once_that_only_an_invariant_checks_is_named_as_unchecked():
    options = asked(expect="exactly-once", invariant="true")
    assert unverifiable_promise(options, calm_with("placed")) is None
    assert "Repeats that keep the invariant" in unchecked_by(options, calm_with("placed"))[0]
    assert unchecked_by(options, calm_with("placed", "payments:results")) == []


def test_a_single_service_is_not_told_that_another_reads_its_results():
    alone = Topology({"": Connections({"in"})})
    assert unchecked_by(asked(expect="exactly-once"), calm_with(topology=alone)) == []


def test_a_service_without_results_is_named_as_unchecked():
    seen = profile(services={"orders": profile(writes={"placed"}), "payments": profile()})
    assert unchecked_by(asked(), calm_with("placed", seen=seen)) == [
        "The work of payments, since it has no results."
    ]
    assert unchecked_by(asked(), calm_with("placed", "payments:results", seen=seen)) == []
