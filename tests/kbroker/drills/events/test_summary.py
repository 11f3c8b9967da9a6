from kbroker.compat.kit.batches import batch
from kbroker.drills.events.log import EventLog
from kbroker.drills.events.proof import why_not_happened
from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.troubles.events import ProcessChange, ProcessChanged, SecondInstanceJoined
from kbroker.harness.check.events import (
    Failed,
    Fenced,
    Initialized,
    Origin,
    Place,
    Polled,
    Resumed,
    Served,
    Written,
)
from tests.kbroker.drills.samples import cell, round_with

BY = Origin(0.0, "billing", connection="one")
INPUT, OTHER = Place("orders", 0), Place("invoices", 0)


def summary_of(*events, log=None):
    log, summary = log or EventLog(), RoundSummary(["orders"])
    log.listeners = [summary.feed]
    for each in events:
        log.feed(each)
    return summary


def test_one_write_with_acks_0_shows_that_a_service_writes_blindly():
    blind, careful = (Written(BY, OTHER, batch(b"v"), 0.0, 0, acks=each) for each in (0, -1))
    assert summary_of(blind, careful).acks == {0, -1}
    assert summary_of(careful).acks == {-1}


def test_only_the_groups_that_read_the_input_are_noted():
    summary = summary_of(
        Resumed(BY, "billing", INPUT, 0),
        Resumed(BY, "ledger", OTHER, 0),
    )
    assert summary.groups == {"billing"}


def test_a_producer_whose_id_was_taken_is_counted_once():
    taken = [Initialized(BY, "id", 0), Initialized(BY, "id", 1)]
    assert summary_of(*taken, Fenced(BY, "id", 0), Fenced(BY, "id", 0)).fencings == 1


def test_a_producer_that_is_fenced_by_a_timeout_is_not_counted():
    assert summary_of(Initialized(BY, "id", 0), Fenced(BY, "id", 0)).fencings == 0


def test_the_next_round_forgets_failures_but_still_knows_whose_id_was_taken():
    log, taken = EventLog(), [Initialized(BY, "id", 0), Initialized(BY, "id", 1)]
    assert summary_of(*taken, Failed(BY, "EndTxn", "X"), log=log).has_failures
    assert not summary_of(log=log).has_failures
    assert summary_of(Fenced(BY, "id", 0), log=log).fencings == 1


def test_a_fetch_of_offsets_from_an_earlier_round_is_a_rewind():
    log = EventLog()
    assert summary_of(Served(BY, INPUT, 0, 5, next_offset=5), log=log).rewinds == {}
    assert summary_of(Served(BY, INPUT, 3, 9, next_offset=9), log=log).rewinds == {INPUT[:2]: 3}


def why_not_ok(*events):
    """Judge a kill in whose round the connection "one" has fetched input before these events."""
    summary = RoundSummary(["orders"], cell("idle+sigkill").troubles)
    for each in (Served(BY, INPUT, 0, 5, next_offset=5), changed("SIGKILL"), *events):
        summary.feed(each)
    return why_not_happened(round_with(cell=cell("idle+sigkill"), summary=summary))


def changed(name):
    return ProcessChanged(2, 1, ProcessChange[name])


def polls(count, time_s=3, connection="one"):
    return [Polled(Origin(time_s, connection=connection))] * count


def test_a_signal_has_not_happened_if_the_service_keeps_fetching_on_its_connection():
    assert "--signal-command" in why_not_ok(*polls(1), changed("START"), *polls(2))
    assert "escaped" in why_not_ok(changed("SIGSTOP"), *polls(3), SecondInstanceJoined(4))


def test_fetches_that_were_on_their_way_or_come_from_a_successor_show_no_survivor():
    assert why_not_ok(changed("START"), *polls(5, time_s=1), *polls(2)) is None
    assert why_not_ok(changed("START"), *polls(5, connection="two")) is None


def test_a_thawed_instance_may_fetch_even_before_its_signal_is_logged():
    thawing = (changed("SIGSTOP"), *polls(5), changed("SIGCONT"), *polls(5))
    assert why_not_ok(*thawing, SecondInstanceJoined(4)) is None
