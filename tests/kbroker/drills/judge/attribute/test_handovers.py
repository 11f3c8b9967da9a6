"""How a record has come to a service of a system, and who has passed it on twice."""

from dataclasses import replace

from kbroker.drills.faults.events import (
    Wrote,
)
from kbroker.drills.judge.topology import Connections
from tests.kbroker.drills.judge.attribute.shop import (
    SERVICES,
    Shop,
    paid,
    repeating,
)


def test_the_headline_of_a_duplicate_that_was_passed_on_names_the_service_where_it_began():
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


def test_a_write_of_an_aborted_transaction_does_not_excuse_the_next_services_duplicate():
    shop = Shop()
    shop.scenario, order = "write+sigterm", shop.orders[0]  # a graceful stop excuses no duplicate
    shop.add("orders", Wrote, shop.time_s, ("placed", 0), {order: 0}, 0, is_void=True)
    shop.ends["placed"] = 2  # behind the aborted record and its marker
    shop.handle(order)
    shop.write("payments", paid(order), order)

    (found,) = shop.findings("payments")

    assert (found.service, found.rule, found.level) == ("payments", "duplicated", "warning")
    assert found.headline == f"Record {order} has a result too many."
