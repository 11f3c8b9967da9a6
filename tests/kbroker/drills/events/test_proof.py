"""Whether the events of a round prove that its signal has reached the service."""

from kbroker.drills.events.proof import why_not_happened
from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.faults.events import ProcessChange, ProcessChanged, SecondInstanceJoined
from kbroker.harness.check.events import (
    Origin,
    Place,
    Polled,
    Served,
)
from tests.kbroker.drills.samples import round_with, scenario

BY = Origin(0.0, "billing", connection="one")


INPUT = Place("orders", 0)


def why_not_ok(*events):
    """Judge a kill in whose round the connection "one" has fetched input before these events."""
    summary = RoundSummary(["orders"], scenario("idle+sigkill").faults)
    for each in (Served(BY, INPUT, 0, 5, next_offset=5), changed("SIGKILL"), *events):
        summary.feed(each)
    return why_not_happened(round_with(scenario=scenario("idle+sigkill"), summary=summary))


def changed(name):
    return ProcessChanged(2, 1, ProcessChange[name])


def polls(count, time_s=3, connection="one"):
    return [Polled(Origin(time_s, connection=connection))] * count


def test_a_signal_has_not_happened_if_the_service_keeps_fetching_on_its_connection():
    assert "--signal-command" in why_not_ok(*polls(1), changed("START"), *polls(2))
    assert "escaped" in why_not_ok(changed("SIGSTOP"), *polls(3), SecondInstanceJoined(4))


def test_fetches_from_before_a_kill_or_on_a_new_connection_do_not_prove_that_it_has_missed():
    assert why_not_ok(changed("START"), *polls(5, time_s=1), *polls(2)) is None
    assert why_not_ok(changed("START"), *polls(5, connection="two")) is None


def test_a_frozen_instance_may_fetch_again_just_before_its_sigcont_is_logged():
    thawing = (changed("SIGSTOP"), *polls(5), changed("SIGCONT"), *polls(5))
    assert why_not_ok(*thawing, SecondInstanceJoined(4)) is None
