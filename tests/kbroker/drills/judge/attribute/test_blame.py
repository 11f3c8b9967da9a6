"""Whose harm it is: orders writes to placed, from which payments writes to paid and to a table."""

from dataclasses import replace

import pytest

from kbroker.drills.events.log import EventLog, mark_of
from kbroker.drills.events.played import Played, ServiceRound, Violation
from kbroker.drills.events.trail import Location
from kbroker.drills.judge.attribute import blame
from kbroker.drills.judge.attribute.blame import Blame
from kbroker.drills.judge.attribute.handovers import Handovers
from kbroker.drills.judge.attribute.system_tracing import SystemTrails
from kbroker.drills.judge.compare.baseline import Baseline
from kbroker.drills.judge.compare.outputs import Output
from kbroker.drills.judge.inputs import Start
from kbroker.drills.judge.rounds import judge_round
from kbroker.drills.judge.topology import Connections, Topology, Write
from kbroker.drills.options import Options
from kbroker.drills.options.services import ServiceOptions
from kbroker.drills.troubles.events import (
    Answered,
    Called,
    Committed,
    Fetched,
    ProcessChange,
    ProcessChanged,
    Remarked,
    Skipped,
    Truncated,
    Wrote,
)
from kbroker.drills.troubles.moments import Link
from tests.kbroker.drills.samples import Books, checked, played, profile, record, reference_with

SERVICES = {
    "orders": Connections({"in"}, {"placed"}),
    "payments": Connections({"placed"}, {"paid"}, {"bank": "bank"}, {"bank": 1}),
    "bank": Connections(),
}
BANK = Link("bank")


def placed(order):
    return record({"order": order}, topic="placed")


def paid(order):
    return record({"order": order}, topic="paid")


def charge(order, state="charged"):
    return Output("bank:results", None, f"{state} {order}".encode())


class Shop:
    """Scripts one round. Each step takes a second."""

    def __init__(self, own=None, **asked):
        books = self.books = Books(lambda os: [f(o) for o in os for f in (placed, paid, charge)])
        calm = books.ledger.pages[0]
        self.baseline = Baseline(calm, books.ids, (), (), may_differ="invariant" in asked)
        writers = {"placed": "orders", "paid": "payments"}
        writes = {e: Write(at, writers[e.source]) for at, e in enumerate(calm.records)}
        self.topology = Topology(SERVICES, writes)
        services = [ServiceOptions(name=e, command=[e], **(own or {}).get(e, {})) for e in SERVICES]
        self.options = Options(command=[], is_service=True, named_services=services, **asked)
        self.page, self.orders = books.open()
        self.page.given_count = len(self.orders)
        self.page.locations = {at: Location(("in", 0), at) for at in range(3)}
        self.cell, self.pages, self.hits_all = "commit+sigkill", [self.page], False
        self.logs = {name: EventLog() for name in SERVICES}
        self.time_s, self.ends = 10.0, {"placed": 0, "paid": 0}

    def add(self, service, kind, *fields, **named):
        self.time_s += 1
        self.logs[service].add(kind(self.time_s, *fields, **named))

    def write(self, service, output, order):
        topic, marks = output.source, {order: 0, mark_of(output.key, output.value): 0}
        self.add(service, Wrote, self.time_s + 0.5, (topic, 0), marks, self.ends[topic])
        self.ends[topic] += 1
        self.books.add(output)

    def place(self, order):
        at = self.orders.index(order)
        self.add("orders", Fetched, ("in", 0), range(at, at + 1))
        self.write("orders", placed(order), order)

    def fetch(self):
        self.add("payments", Fetched, ("placed", 0), range(self.ends["placed"])[-1:])

    def commit(self):
        self.add("payments", Committed, ("placed", 0), self.ends["placed"], group="payments")

    def call(self, order, *, is_answered=True, result=charge):
        self.add("payments", Called, BANK, [order])
        if is_answered:
            self.add("payments", Answered, BANK, [order])
        if is_answered and result:
            self.books.add(result(order))

    def handle(self, order, **call):
        self.place(order)
        self.fetch()
        self.call(order, **call)
        self.write("payments", paid(order), order)
        self.commit()

    def kill(self, service):
        self.add(service, ProcessChanged, 1, ProcessChange.SIGKILL)

    def observed(self, round_):
        """Return the reference and the start, as the judge gets them after this round."""
        seen = profile(services={e: profile(is_downstream=e != "orders") for e in SERVICES})
        steps = {name: log.kept() for name, log in self.logs.items()}
        start = Start(
            rounds=[round_], ledger=self.books.ledger, steps=steps, observed_s=self.time_s
        )
        return reference_with(self.baseline, seen, self.topology), start

    def findings(self, target, own=None, **fields):
        for each in self.orders[1:]:
            self.handle(each)
        self.books.ledger.end_round(1)
        round_ = played(self.cell, **fields)
        services = {e: ServiceRound(name=e, **(own or {}).get(e, {})) for e in SERVICES}
        services[target] = replace(services[target], summary=round_.hit.summary)
        cell = replace(round_.cell, service="" if self.hits_all else target)
        round_ = replace(round_, cell=cell, services=services, target=target)
        differences = self.baseline.differences_by_round(self.pages, {"in", "placed"})[1]
        its_blame = Blame(self.options, *self.observed(round_))
        return judge_round(self.options, round_, differences, its_blame).findings


def errors(findings):
    return [(e.service, e.rule, e.sources) for e in findings if e.level == "error"]


def test_a_loss_is_that_of_the_first_service_without_its_result():
    shop = Shop()
    shop.add("orders", Fetched, ("in", 0), range(1))
    shop.add("orders", Committed, ("in", 0), 1)
    shop.kill("orders")
    (found,) = shop.findings("orders")
    assert errors([found]) == [("orders", "lost", ["placed"])]
    assert "committed before" in found.cause


def test_the_story_of_a_later_loss_begins_in_the_service_before():
    shop = Shop()
    shop.place(shop.orders[0])
    shop.fetch()
    shop.commit()
    shop.kill("payments")
    (found,) = shop.findings("payments")
    assert errors([found]) == [("payments", "lost", ["paid"])]
    assert [each.text for each in found.story[:4]] == [
        "orders: its write to placed-0 was stored",
        "payments: fetched from placed-0, offset 0",
        "payments: offset 1 was committed",
        "payments: instance 1 got SIGKILL",
    ]


def test_a_record_that_reaches_a_service_in_two_topics_is_told_from_the_one_that_it_skipped():
    shop = Shop()
    reads_both = SERVICES["payments"]._replace(reads={"in", "placed"})
    shop.topology = replace(shop.topology, services={**SERVICES, "payments": reads_both})
    shop.add("payments", Skipped, ("in", 0), 1)
    shop.place(shop.orders[0])
    shop.fetch()
    shop.commit()
    (found,) = shop.findings("payments", {"payments": {"has_skipped": True}})
    assert "resumes at the end" in found.cause


def test_a_trouble_of_the_brokers_is_told_without_the_name_of_a_service():
    shop = Shop()
    shop.cell, shop.hits_all = "idle+rolling-restart", True
    shop.add("orders", Remarked, "node 1 was restarted")
    shop.place(shop.orders[0])
    shop.fetch()
    shop.commit()
    (found,) = shop.findings("orders")
    assert [each.text for each in found.story[:2]] == [
        "node 1 was restarted",
        "orders: its write to placed-0 was stored",
    ]


@pytest.mark.parametrize(("is_answered", "service"), [(True, "bank"), (False, "payments")])
def test_a_called_service_has_lost_a_record_only_if_it_has_responded(is_answered, service):
    shop = Shop()
    shop.handle(shop.orders[0], is_answered=is_answered, result=None)
    assert errors(shop.findings("bank")) == [(service, "lost", ["bank:results"])]


def repeating(shop, *, charges_again):
    shop.handle(shop.orders[0])
    shop.kill("orders")
    shop.handle(shop.orders[0], result=charge if charges_again else None)
    return shop.findings("orders")


def test_a_repeat_fails_only_at_the_end_of_the_chain_and_names_both_services():
    found = repeating(Shop(expect="exactly-once"), charges_again=False)
    assert errors(found) == [("payments", "repeated", ["paid"])]
    assert found[0].repeated_in == ["placed"]
    assert found[0].headline.endswith(
        "orders was killed and wrote it to placed again, as it may; payments handled it twice."
    )


def test_a_repeat_that_a_service_has_only_passed_on_names_the_one_where_it_began():
    shop = Shop(expect="exactly-once")
    services = {
        **SERVICES,
        "payments": Connections({"placed"}, {"paid"}),
        "bank": Connections({"paid"}),
    }
    shop.topology = replace(shop.topology, services=services)
    (found,) = (each for each in repeating(shop, charges_again=True) if each.level == "error")
    assert found.headline.endswith(
        "orders was killed and wrote it to placed again, and payments wrote it to paid again, "
        "as they may; bank handled it twice."
    )


def test_at_least_once_allows_repeats_everywhere():
    assert {each.level for each in repeating(Shop(), charges_again=True)} == {"note"}


def test_a_promise_of_one_service_holds_only_for_its_own_results():
    found = repeating(Shop({"bank": {"expect": "exactly-once"}}), charges_again=True)
    assert errors(found) == [("bank", "repeated", ["bank:results"])]
    assert "A call of payments may come twice" in found[0].cause


@pytest.mark.parametrize(
    "promise", [{"exactly_once": ["placed"]}, {"own": {"orders": {"expect": "exactly-once"}}}]
)
def test_later_services_may_rely_on_a_topic_with_a_promise(promise):
    found = repeating(Shop(expect="exactly-once", **promise), charges_again=True)
    assert errors(found) == [("orders", "repeated", ["placed"])]


def test_only_the_service_that_is_behind_is_stuck_even_if_input_was_withheld():
    shop = Shop()
    shop.place(shop.orders[0])
    shop.page.given_count, shop.orders = 1, []
    own = {"payments": {"has_caught_up": False, "behind": [("payments", ("placed", 0), 0)]}}
    found = shop.findings("orders", own, end="stuck", is_consumed=False)
    assert [(e.service, e.rule) for e in found] == [("payments", "stuck")]


def test_with_an_invariant_another_outcome_is_no_harm_but_no_outcome_is():
    shop = Shop(invariant="check")
    shop.handle(shop.orders[0], result=lambda order: charge(order, "refused"))
    assert shop.findings("bank") == []
    shop = Shop(invariant="check")
    shop.handle(shop.orders[0], result=None)
    (found,) = shop.findings("bank", violation=Violation("exited with status 1", ["1 is off"]))
    assert errors([found]) == [("bank", "lost", ["bank:results"])]
    assert found.story[-1].text == "the invariant printed: 1 is off"


def test_a_record_with_another_outcome_gets_its_story_although_no_service_can_be_blamed():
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


def test_a_batch_that_is_stored_twice_fails_only_in_a_topic_with_a_promise():
    shop = Shop(expect="exactly-once", exactly_once=["paid"])
    shop.topology = replace(
        shop.topology, services=SERVICES | {"orders": Connections({"in"}, {"placed", "paid"})}
    )
    shop.handle(shop.orders[0])
    twice = [checked("stored-twice", topic=each) for each in ("placed", "paid")]
    found = shop.findings("orders", {"orders": {"findings": twice}})
    assert [(each.level, each.topic) for each in found] == [("error", "paid")]


def test_a_promised_topic_binds_a_service_that_did_not_write_it_in_the_calm_run():
    shop = Shop(exactly_once=["paid"])
    shop.topology = replace(
        shop.topology, services=SERVICES | {"bank": Connections(writes={"paid"})}
    )
    shop.handle(shop.orders[0])
    shop.write("orders", paid(shop.orders[0]), shop.orders[0])
    assert errors(shop.findings("orders")) == [("orders", "repeated", ["paid"])]


@pytest.mark.parametrize("reads", [{"in"}, {"in", "paid"}], ids=["chain", "cycle"])
def test_only_the_service_that_reads_aborted_input_is_blamed_for_its_results(reads):
    shop = Shop()
    shop.topology = replace(
        shop.topology, services=SERVICES | {"orders": Connections(reads, {"placed"})}
    )
    shop.handle(shop.orders[0])
    page, (aborted, *_) = shop.books.open(is_aborted=True)
    shop.cell, shop.pages = "idle+aborted-input", [shop.page, page]
    shop.books.add(placed(aborted), paid(aborted), charge(aborted))
    assert errors(shop.findings("orders")) == [("orders", "repeated", ["placed"])]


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


def test_a_service_waits_at_the_record_that_has_got_the_offset_in_a_recreated_topic():
    shop = Shop()
    old, new, _ = shop.orders
    shop.handle(old)
    shop.add("payments", Truncated, ("placed", 0), 0)
    shop.ends["placed"] = 0
    shop.place(new)
    services = {name: ServiceRound(name=name) for name in SERVICES}
    round_ = Played(services=services, target="payments", ended_s=shop.time_s)
    reference, start = shop.observed(round_)
    trail = SystemTrails(Handovers(reference, start), start, "payments").at(
        round_, ("placed", 0), 0
    )
    assert (trail.subject.name, trail.deliveries, trail.release) == (f"Record {new}", [], None)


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
def test_disorder_belongs_to_its_first_service_unless_that_has_declined_the_promise(own, service):
    shop = Shop(own, is_ordered=True)
    first, *others = shop.orders
    for each in (*others, first):
        shop.handle(each, result=None)
    shop.books.add(*map(charge, shop.orders))
    shop.orders = []
    assert [each[:2] for each in errors(shop.findings("orders"))] == [(service, "reordered")]


BROKEN = Violation("exited with status 1", ["the sums differ"])


def test_an_invariant_is_broken_by_the_service_that_handles_a_repeat_as_a_new_record():
    shop = Shop(invariant="check")
    shop.handle(shop.orders[0])
    shop.kill("orders")
    shop.handle(shop.orders[0], result=lambda order: charge(order, "again"))
    (found,) = shop.findings("orders", violation=BROKEN)
    assert errors([found]) == [("bank", "wrong", ["--invariant"])]
    assert found.story[-1].text == "the invariant printed: the sums differ"


def test_an_invariant_is_broken_by_the_service_that_ignores_an_unusual_outcome():
    shop = Shop(invariant="check")
    order = shop.orders[0]
    shop.write("orders", record({"cancelled": order}, topic="placed"), order)
    (found,) = shop.findings("orders", violation=BROKEN)
    assert errors([found]) == [("payments", "wrong", ["--invariant"])]
    assert "no result for an unusual outcome in placed" in found.cause


@pytest.mark.parametrize("is_beside", [True, False])
def test_a_dead_letter_excuses_only_its_writer_and_the_services_behind_that(is_beside):
    shop = Shop()
    if is_beside:
        beside = {"payments": Connections({"placed"}, {"paid"}), "bank": Connections({"placed"})}
        shop.topology = replace(shop.topology, services=SERVICES | beside)
    shop.place(order := shop.orders[0])
    shop.ends["payments-dlq"] = 0
    shop.write("payments", record({"order": order}, topic="payments-dlq"), order)
    assert errors(shop.findings("payments")) == [("bank", "lost", ["bank:results"])] * is_beside
