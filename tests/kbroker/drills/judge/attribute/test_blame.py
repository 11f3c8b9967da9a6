"""Which service of a system is blamed for a harm. `shop.py` describes the system."""

from dataclasses import replace

import pytest

from kbroker.drills.faults.events import (
    Committed,
    Fetched,
)
from kbroker.drills.judge.attribute import blame
from kbroker.drills.judge.topology import Connections
from tests.kbroker.drills.judge.attribute.shop import (
    SERVICES,
    Shop,
    charge,
    errors,
    paid,
    placed,
    repeating,
)
from tests.kbroker.drills.samples import checked, record


def test_a_loss_is_blamed_on_the_first_service_whose_result_is_missing():
    shop = Shop()
    shop.add("orders", Fetched, ("in", 0), range(1))
    shop.add("orders", Committed, ("in", 0), 1)
    shop.kill("orders")
    (found,) = shop.findings("orders")
    assert errors([found]) == [("orders", "lost", ["placed"])]
    assert "committed before" in found.cause


@pytest.mark.parametrize(("is_answered", "service"), [(True, "bank"), (False, "payments")])
def test_a_called_service_has_lost_a_record_only_if_it_has_responded(is_answered, service):
    shop = Shop()
    shop.handle(shop.orders[0], is_answered=is_answered, result=None)
    assert errors(shop.findings("bank")) == [(service, "lost", ["bank:results"])]


def test_a_duplicate_fails_only_at_the_end_of_the_chain_and_names_both_services():
    found = repeating(Shop(expect="exactly-once"), charges_again=False)
    assert errors(found) == [("payments", "duplicated", ["paid"])]
    assert found[0].duplicated_in == ["placed"]
    assert found[0].headline.endswith(
        "orders was killed and wrote it to placed again, as it may; payments handled it twice."
    )


def test_at_least_once_allows_duplicates_everywhere():
    assert {each.level for each in repeating(Shop(), charges_again=True)} == {"note"}


def test_a_promise_of_one_service_holds_only_for_its_own_results():
    found = repeating(Shop({"bank": {"expect": "exactly-once"}}), charges_again=True)
    assert errors(found) == [("bank", "duplicated", ["bank:results"])]
    assert "A call of payments may come twice" in found[0].cause


@pytest.mark.parametrize(
    "promise", [{"exactly_once": ["placed"]}, {"own": {"orders": {"expect": "exactly-once"}}}]
)
def test_a_duplicate_in_a_promised_topic_is_blamed_on_its_writer_and_not_on_later_services(promise):
    found = repeating(Shop(expect="exactly-once", **promise), charges_again=True)
    assert errors(found) == [("orders", "duplicated", ["placed"])]


def test_two_services_in_a_circle_do_not_excuse_each_others_duplicates():
    shop = Shop(exactly_once=["placed", "paid"])
    circle = SERVICES | {"orders": Connections({"in", "paid"}, {"placed"})}
    shop.topology = replace(shop.topology, services=circle)
    assert sorted(errors(repeating(shop, charges_again=False))) == [
        ("orders", "duplicated", ["placed"]),
        ("payments", "duplicated", ["paid"]),
    ]


def test_only_the_service_that_is_behind_is_stuck_even_if_input_was_withheld():
    shop = Shop()
    shop.place(shop.orders[0])
    shop.page.given_count, shop.orders = 1, []
    own = {"payments": {"has_caught_up": False, "behind": [("payments", ("placed", 0), 0)]}}
    found = shop.findings("orders", own, end="stuck", is_consumed=False)
    assert [(e.service, e.rule) for e in found] == [("payments", "stuck")]


def test_a_batch_that_is_stored_twice_fails_only_in_a_topic_with_a_promise():
    shop = Shop(expect="exactly-once", exactly_once=["paid"])
    shop.topology = replace(
        shop.topology, services=SERVICES | {"orders": Connections({"in"}, {"placed", "paid"})}
    )
    shop.handle(shop.orders[0])
    twice = [checked("stored-twice", topic=each) for each in ("placed", "paid")]
    found = shop.findings("orders", {"orders": {"findings": twice}})
    assert [(each.level, each.topic) for each in found] == [("error", "paid")]


def test_exactly_once_for_a_topic_also_holds_for_a_service_that_writes_it_only_after_a_fault():
    shop = Shop(exactly_once=["paid"])
    shop.topology = replace(
        shop.topology, services=SERVICES | {"bank": Connections(writes={"paid"})}
    )
    shop.handle(shop.orders[0])
    shop.write("orders", paid(shop.orders[0]), shop.orders[0])
    assert errors(shop.findings("orders")) == [("orders", "duplicated", ["paid"])]


@pytest.mark.parametrize("reads", [{"in"}, {"in", "paid"}], ids=["chain", "cycle"])
def test_only_the_service_that_reads_aborted_input_is_blamed_for_its_results(reads):
    shop = Shop()
    shop.topology = replace(
        shop.topology, services=SERVICES | {"orders": Connections(reads, {"placed"})}
    )
    shop.handle(shop.orders[0])
    page, (aborted, *_) = shop.books.open(is_aborted=True)
    shop.scenario, shop.pages = "idle+aborted-input", [shop.page, page]
    shop.books.add(placed(aborted), paid(aborted), charge(aborted))
    assert errors(shop.findings("orders")) == [("orders", "duplicated", ["placed"])]


def test_two_services_that_lose_a_record_independently_are_both_blamed():
    shop = Shop()
    beside = {"payments": Connections({"placed"}, {"paid"}), "bank": Connections({"placed"})}
    shop.topology = replace(shop.topology, services=SERVICES | beside)
    shop.place(shop.orders[0])
    assert sorted(errors(shop.findings("orders"))) == [
        ("bank", "lost", ["bank:results"]),
        ("payments", "lost", ["paid"]),
    ]


STALLED = {"has_caught_up": False, "behind": [("payments", ("placed", 0), 0)]}


def test_the_loss_of_one_service_does_not_hide_that_another_is_stuck():
    shop = Shop()
    shop.add("orders", Fetched, ("in", 0), range(1))
    shop.add("orders", Committed, ("in", 0), 1)
    shop.page.given_count, shop.orders = 1, []
    found = shop.findings("orders", {"payments": STALLED}, end="stuck", is_consumed=False)
    assert sorted((e.service, e.rule) for e in found) == [("orders", "lost"), ("payments", "stuck")]


def test_a_called_service_is_not_blamed_while_a_caller_without_a_link_is_stuck():
    shop = Shop()
    shop.topology = replace(
        shop.topology, services=SERVICES | {"payments": Connections({"placed"}, {"paid"})}
    )
    shop.place(shop.orders[0])
    shop.fetch()
    shop.write("payments", paid(shop.orders[0]), shop.orders[0])
    shop.page.given_count, shop.orders = 1, []
    found = shop.findings("payments", {"payments": STALLED}, end="stuck", is_consumed=False)
    assert [(e.service, e.rule) for e in found] == [("payments", "stuck")]


def test_the_records_of_a_backlog_that_are_not_traced_are_blamed_like_the_others(monkeypatch):
    monkeypatch.setattr(blame, "TRACED_MAX", 1)
    shop = Shop()
    for each in shop.orders[:2]:
        shop.handle(each, is_answered=False)
    shop.handle(shop.orders[2])
    shop.orders = []
    (found,) = shop.findings("bank")
    assert (found.service, found.rule, found.count) == ("payments", "lost", 2)


@pytest.mark.parametrize(
    ("own", "service"), [({}, "orders"), ({"orders": {"is_ordered": False}}, "payments")]
)
def test_disorder_is_blamed_on_the_first_service_unless_that_has_ordered_set_to_false(own, service):
    shop = Shop(own, is_ordered=True)
    first, *others = shop.orders
    for each in (*others, first):
        shop.handle(each, result=None)
    shop.books.add(*map(charge, shop.orders))
    shop.orders = []
    assert [each[:2] for each in errors(shop.findings("orders"))] == [(service, "reordered")]


@pytest.mark.parametrize("is_beside", [True, False])
def test_a_dead_letter_excuses_its_writer_and_later_services_but_not_another_branch(is_beside):
    shop = Shop()
    if is_beside:
        beside = {"payments": Connections({"placed"}, {"paid"}), "bank": Connections({"placed"})}
        shop.topology = replace(shop.topology, services=SERVICES | beside)
    shop.place(order := shop.orders[0])
    shop.ends["payments-dlq"] = 0
    shop.write("payments", record({"order": order}, topic="payments-dlq"), order)
    assert errors(shop.findings("payments")) == [("bank", "lost", ["bank:results"])] * is_beside
