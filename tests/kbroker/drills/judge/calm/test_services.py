"""The calm run of orders, which writes to placed, and payments, which only reads that."""

import pytest
from kbroker.drills.judge.attribute.topology import Node

from kbroker.drills.events.played import Played
from kbroker.drills.judge.calm.services import absent_service, exits_in, unchecked_services
from kbroker.drills.judge.calm.unchecked import unverifiable_promise
from kbroker.drills.judge.topology import Topology
from kbroker.drills.run.system import System
from tests.kbroker.drills.samples import profile, service, system_options

CHAIN = Topology({"orders": Node({"in"}, {"placed"}), "payments": Node({"placed"})})


def asked(own=None, **shared):
    return system_options([service("orders"), service("payments", **own or {})], **shared)


def played(end, payments_exit=None):
    own = {"orders": None, "payments": payments_exit}
    return Played(end=end, services={e: Played(service=e, exit=how) for e, how in own.items()})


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
    assert message in unverifiable_promise(options, CHAIN, {"placed"}).message
    if not options.exactly_once:
        assert unverifiable_promise(options, CHAIN, {"placed", "payments:results"}) is None


def test_exactly_once_that_only_an_invariant_checks_is_named_as_unchecked():
    options = asked(expect="exactly-once", invariant="true")
    system = System(options=options, template=None, profile=profile(), chain=CHAIN)
    assert unverifiable_promise(options, CHAIN, {"placed"}) is None
    assert "Repeats that keep the invariant" in unchecked_services(system, {"placed"})[0]
    assert unchecked_services(system, {"placed", "payments:results"}) == []


def test_a_single_service_is_not_told_that_another_reads_its_results():
    alone = Topology({"": Node({"in"})})
    system = System(
        options=asked(expect="exactly-once"), template=None, profile=profile(), chain=alone
    )
    assert unchecked_services(system, set()) == []


def test_a_service_without_results_is_named_as_unchecked():
    seen = profile(services={"orders": profile(writes={"placed"}), "payments": profile()})
    system = System(options=asked(), template=None, profile=seen, chain=CHAIN)
    assert unchecked_services(system, {"placed"}) == [
        "The work of payments, since it has no results."
    ]
    assert unchecked_services(system, {"placed", "payments:results"}) == []
