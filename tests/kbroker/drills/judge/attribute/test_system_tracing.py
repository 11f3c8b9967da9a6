"""The trace and the story of a record that passes through several services."""

from dataclasses import replace

from kbroker.drills.events.observations import Observations, ServiceRound
from kbroker.drills.faults.events import (
    Remarked,
    Skipped,
    Truncated,
)
from kbroker.drills.judge.attribute.handovers import Handovers
from kbroker.drills.judge.attribute.system_tracing import SystemTraces
from tests.kbroker.drills.judge.attribute.shop import SERVICES, Shop, errors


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


def test_the_story_of_a_record_in_two_input_topics_follows_the_topic_that_was_skipped():
    shop = Shop()
    reads_both = SERVICES["payments"]._replace(reads={"in", "placed"})
    shop.topology = replace(shop.topology, services={**SERVICES, "payments": reads_both})
    shop.add("payments", Skipped, ("in", 0), 1)
    shop.place(shop.orders[0])
    shop.fetch()
    shop.commit()
    (found,) = shop.findings("payments", {"payments": {"has_skipped": True}})
    assert "resumes at the end" in found.cause


def test_a_story_names_no_service_for_a_fault_of_the_brokers():
    shop = Shop()
    shop.scenario, shop.hits_all = "idle+rolling-restart", True
    shop.add("orders", Remarked, "node 1 was restarted")
    shop.place(shop.orders[0])
    shop.fetch()
    shop.commit()
    (found,) = shop.findings("orders")
    assert [each.text for each in found.story[:2]] == [
        "node 1 was restarted",
        "orders: its write to placed-0 was stored",
    ]


def test_in_a_recreated_topic_a_waiting_service_is_shown_at_the_new_record_of_its_offset():
    shop = Shop()
    old, new, _ = shop.orders
    shop.handle(old)
    shop.add("payments", Truncated, ("placed", 0), 0)
    shop.ends["placed"] = 0
    shop.place(new)
    services = {name: ServiceRound(name=name) for name in SERVICES}
    round_ = Observations(services=services, target="payments", ended_s=shop.time_s)
    reference, start = shop.observed(round_)
    trace = SystemTraces(Handovers(reference, start), start, "payments").at(
        round_, ("placed", 0), 0
    )
    assert (trace.subject.name, trace.deliveries, trace.release) == (f"Record {new}", [], None)
