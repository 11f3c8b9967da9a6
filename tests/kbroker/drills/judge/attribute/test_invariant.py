"""Which service of a system is suspected when the invariant fails."""

from kbroker.drills.events.observations import Violation
from tests.kbroker.drills.judge.attribute.shop import Shop, charge, errors
from tests.kbroker.drills.samples import record

BROKEN = Violation("exited with status 1", ["the sums differ"])


def test_with_an_invariant_a_changed_result_passes_but_a_missing_one_is_lost():
    shop = Shop(invariant="check")
    shop.handle(shop.orders[0], result=lambda order: charge(order, "refused"))
    assert shop.findings("bank") == []
    shop = Shop(invariant="check")
    shop.handle(shop.orders[0], result=None)
    (found,) = shop.findings("bank", violation=Violation("exited with status 1", ["1 is off"]))
    assert errors([found]) == [("bank", "lost", ["bank:results"])]
    assert found.story[-1].text == "the invariant printed: 1 is off"


def test_a_failed_invariant_tells_the_story_of_a_changed_record_even_if_no_service_is_blamed():
    shop = Shop(invariant="check")
    shop.place(order := shop.orders[0])
    shop.fetch()
    shop.write("payments", record({"order": order, "is": "refused"}, topic="paid"), order)
    violation = Violation("exited with status 1", [f"{order} is off"])
    shop.books.add(charge(order, "kept"))
    (found,) = shop.findings("payments", violation=violation)
    assert found.headline.endswith("after it has had another outcome than usual in payments.")
    assert (found.service, found.story[0].text) == ("", "orders: its write to placed-0 was stored")


def test_a_failed_invariant_that_no_difference_explains_blames_no_service():
    shop = Shop(invariant="check")
    shop.handle(shop.orders[0])
    found = shop.findings("bank", violation=Violation("exited with status 1", ["1 is off"]))
    assert errors(found) == [("", "wrong", ["--invariant"])]


def test_an_invariant_is_broken_by_the_service_that_handles_a_duplicate_as_a_new_record():
    shop = Shop(invariant="check")
    shop.handle(shop.orders[0])
    shop.kill("orders")
    shop.handle(shop.orders[0], result=lambda order: charge(order, "again"))
    found, *others = shop.findings("orders", violation=BROKEN)
    assert errors([found]) == [("bank", "wrong", ["--invariant"])]
    assert {(each.level, each.rule) for each in others} == {("note", "duplicated")}
    assert found.story[-1].text == "the invariant printed: the sums differ"


def test_an_invariant_is_broken_by_the_service_that_ignores_an_unusual_outcome():
    shop = Shop(invariant="check")
    order = shop.orders[0]
    shop.write("orders", record({"cancelled": order}, topic="placed"), order)
    (found,) = shop.findings("orders", violation=BROKEN)
    assert errors([found]) == [("payments", "wrong", ["--invariant"])]
    assert "no result for an unusual outcome in placed" in found.cause
