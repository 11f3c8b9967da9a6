from kbroker.compat.kit.batches import batch
from kbroker.harness.check.events import (
    Failed,
    Fenced,
    Fetching,
    Initialized,
    Origin,
    Place,
    Resumed,
    Written,
)
from kbroker.testing.drills.service.events.signs import Signs

BY = Origin(0.0, "billing", connection="one")
INPUT, OTHER = Place("orders", 0), Place("invoices", 0)


def signs_of(*events):
    signs = Signs(["orders"])
    for each in events:
        signs.feed(each)
    return signs


def test_one_write_with_acks_0_shows_that_a_service_writes_blindly():
    blind, careful = (Written(BY, OTHER, batch(b"v"), 0.0, 0, acks=each) for each in (0, -1))
    assert signs_of(blind, careful).acks == {0, -1}
    assert signs_of(careful).acks == {-1}


def test_only_the_groups_and_connections_that_read_the_input_are_noted():
    signs = signs_of(
        Resumed(BY, "billing", INPUT, 0),
        Resumed(BY, "ledger", OTHER, 0),
        Fetching(BY, INPUT, 0),
        Fetching(BY._replace(connection="two"), OTHER, 0),
    )
    assert (signs.groups, signs.connections) == ({"billing"}, {"one"})


def test_a_producer_whose_id_was_taken_is_counted_once():
    taken = [Initialized(BY, "id", 0), Initialized(BY, "id", 1)]
    assert signs_of(*taken, Fenced(BY, "id", 0), Fenced(BY, "id", 0)).fencings == 1


def test_a_producer_that_is_fenced_by_a_timeout_is_not_counted():
    assert signs_of(Initialized(BY, "id", 0), Fenced(BY, "id", 0)).fencings == 0


def test_the_next_round_forgets_failures_but_still_knows_whose_id_was_taken():
    signs = signs_of(Initialized(BY, "id", 0), Initialized(BY, "id", 1), Failed(BY, "EndTxn", "X"))
    later = signs.successor()
    assert (signs.has_failures, later.has_failures) == (True, False)
    later.feed(Fenced(BY, "id", 0))
    assert later.fencings == 1
