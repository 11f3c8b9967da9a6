"""Scripts a system: orders writes to placed, and payments then calls bank and writes to paid."""

from dataclasses import replace

from kbroker.drills.events.log import EventLog, mark_of
from kbroker.drills.events.observations import ServiceRound
from kbroker.drills.events.trace import Location
from kbroker.drills.faults.events import (
    Answered,
    Called,
    Committed,
    Fetched,
    ProcessChange,
    ProcessChanged,
    Wrote,
)
from kbroker.drills.faults.moments import Link
from kbroker.drills.judge.attribute.blame import Blame
from kbroker.drills.judge.compare.expected_results import ExpectedResults
from kbroker.drills.judge.compare.outputs import Output
from kbroker.drills.judge.inputs import Start
from kbroker.drills.judge.rounds import judge_round
from kbroker.drills.judge.topology import Connections, Topology, Write
from kbroker.drills.options import Options
from kbroker.drills.options.services import ServiceOptions
from tests.kbroker.drills.samples import Books, observed, profile, record, reference_with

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
        baseline = books.ledger.pages[0]
        self.expected_results = ExpectedResults(
            baseline, books.ids, (), (), may_differ="invariant" in asked
        )
        writers = {"placed": "orders", "paid": "payments"}
        writes = {e: Write(at, writers[e.source]) for at, e in enumerate(baseline.records)}
        self.topology = Topology(SERVICES, writes)
        services = [ServiceOptions(name=e, command=[e], **(own or {}).get(e, {})) for e in SERVICES]
        self.options = Options(command=[], is_service=True, named_services=services, **asked)
        self.page, self.orders = books.open()
        self.page.given_count = len(self.orders)
        self.page.locations = {at: Location(("in", 0), at) for at in range(3)}
        self.scenario, self.pages, self.hits_all = "commit+sigkill", [self.page], False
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
        return reference_with(self.expected_results, seen, self.topology), start

    def findings(self, target, own=None, **fields):
        for each in self.orders[1:]:
            self.handle(each)
        self.books.ledger.end_round(1)
        round_ = observed(self.scenario, **fields)
        services = {e: ServiceRound(name=e, **(own or {}).get(e, {})) for e in SERVICES}
        services[target] = replace(services[target], summary=round_.hit.summary)
        scenario = replace(round_.scenario, service="" if self.hits_all else target)
        round_ = replace(round_, scenario=scenario, services=services, target=target)
        differences = self.expected_results.differences_by_round(self.pages, {"in", "placed"})[1]
        its_blame = Blame(self.options, *self.observed(round_))
        return judge_round(self.options, round_, differences, its_blame).findings


def errors(findings):
    return [(e.service, e.rule, e.sources) for e in findings if e.level == "error"]


def repeating(shop, *, charges_again):
    shop.handle(shop.orders[0])
    shop.kill("orders")
    shop.handle(shop.orders[0], result=charge if charges_again else None)
    return shop.findings("orders")
