"""Builds results, rounds and profiles for the tests that need no process."""

import json
import sys
from dataclasses import replace
from functools import cache
from itertools import product

from kbroker.client.record_json.forms import GivenRecord
from kbroker.drills.events.log import Steps
from kbroker.drills.events.observations import Observations, ServiceRound, Transcript
from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.faults.definitions import FAULTS, calls
from kbroker.drills.faults.fault import Target
from kbroker.drills.faults.moments import CallMoment, Link, Phase, Site
from kbroker.drills.faults.names import parse_scenario
from kbroker.drills.faults.profile import Pace, Profile
from kbroker.drills.faults.scenarios import Scenario, why_illegal
from kbroker.drills.judge.attribute.blame import Blame
from kbroker.drills.judge.compare.counting import ExpectedCounts
from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.judge.compare.expected_results import ExpectedResults
from kbroker.drills.judge.compare.ledger import Ledger, Page
from kbroker.drills.judge.compare.outputs import LINES, Identifier, Output
from kbroker.drills.judge.inputs import Reference, Start
from kbroker.drills.judge.rounds import judge_round
from kbroker.drills.judge.topology import Topology
from kbroker.drills.options import Options
from kbroker.drills.options.services import UNNAMED, ServiceOptions
from kbroker.drills.own_findings import own_finding
from kbroker.drills.seed.ids import Ids
from kbroker.drills.seed.inputs import Copy, Input
from kbroker.harness.control.seed import Seed

POST = (
    f"{sys.executable} -S -c 'import http.client, sys; "
    'api = http.client.HTTPConnection("127.0.0.1", {port}); '
    'api.request("POST", "/", sys.stdin.read()); sys.exit(api.getresponse().status != 200)\''
)
DB = Link("db")
FIRST_ID = 400_000_000
PROMPT = Pace(start_s=1.0, work_s=0.2, commit_s=0.3)
BY_TIMER = Pace(start_s=1.0, work_s=0.2, commit_s=5.0)
NEVER = Pace(start_s=1.0, work_s=0.2)
STALLED = {"end": "stuck", "is_consumed": False, "limit_s": 60, "behind": [("g", ("in", 2), 7)]}


def record(value, key="k", topic="out", partition=0):
    text = value if value is None or isinstance(value, str) else json.dumps(value)
    return Output(topic, key and key.encode(), None if text is None else text.encode(), partition)


def records(*values, **fields):
    return [record(each, **fields) for each in values]


def lines(*texts):
    return [Output(LINES, None, each.encode()) for each in texts]


def expected(outputs, *names, tables=()):
    return ExpectedCounts(outputs, Identifier(names), tables)


def options(topics=(), **fields):
    return Options(command=["service"], is_service=True, seed=Seed(topics), **fields)


def system_options(named_services, **fields):
    return Options(command=[], is_service=True, named_services=named_services, **fields)


def service(name, **fields):
    return ServiceOptions(name=name, **{"command": [name]} | fields)


def checked(rule, level="error", fix="its fix", **fields):
    return own_finding(rule, "", level=level, cause=f"cause of {rule}", fix=fix, **fields)


def scenario(name):
    found = parse_scenario(name, ["db", "cache"])
    assert found is not None, f"{name} is no scenario"
    return found


def observed(name="work.30+sigkill", **fields):
    """Return a round whose faults have happened, and whose service took input afterwards."""
    found = scenario(name)
    proved = {(fault, proof): 1.0 for fault in found.faults for proof in fault.evidence}
    summary = replace(fields.pop("summary", RoundSummary(())), proved=proved, input_s=2.0)
    return round_with(scenario=found, summary=summary, **fields)


def round_with(**fields):
    """Return a round of a single service, given any fields of its three classes."""

    def taken(kind):
        return kind(**{name: fields.pop(name) for name in kind.__slots__ if name in fields})

    return Observations(
        services={UNNAMED: taken(ServiceRound)}, transcript=taken(Transcript), **fields
    )


def reference_with(expected_results, its_profile=None, topology=None):
    return Reference(
        expected_results=expected_results,
        profile=its_profile or profile(),
        topology=topology or Topology(),
    )


def verdict_on(asked, round_, differences=None, its_profile=None, books=None, steps=()):
    """Judge a round of a single service. Its findings have a story only if there are `steps`."""
    books = books or Books()
    reference = reference_with(books.expected_results, its_profile)
    start = Start(rounds=[round_], ledger=books.ledger, steps={UNNAMED: Steps(steps)})
    return judge_round(asked, round_, differences or Differences(), Blame(asked, reference, start))


@cache
def legal_scenarios():
    """Return every scenario that can be named, up to its sizes, its number and its link's name.

    A load is combined only with single faults.
    """
    scenarios = []
    for callee, phase in product([*Site, DB], Phase):
        moment = CallMoment(callee, 30 if callee is Site.WORK else 1, phase)
        there = [e for e in FAULTS.values() if moment.is_among(e.at) and phase in e.phases]
        *others, loads = ([e for e in there if e.target is each] for each in Target)
        lists = [tuple(filter(None, each)) for each in product(*([None, *e] for e in others))]
        lists += [(*each, load) for each in lists if len(each) < 2 for load in loads]
        scenarios += [Scenario(moment, each) for each in lists if each]
    return [each for each in scenarios if why_illegal(each) is None]


def working(*callees, count=1):
    return {(Phase.WORKING, each): count for each in callees}


def profile(**fields):
    """Return the profile of a service in a group that writes with acks=all and commits promptly."""
    usual = {"pace": PROMPT, "calls": working(Site.FETCH, Site.WRITE, Site.COMMIT)}
    usual |= {"has_group": True, "acks": frozenset({-1}), "written_partitions": 2}
    usual |= {"separates_copies": True}
    if fields.get("pace") is NEVER:  # it commits nothing even in an orderly stop
        usual["calls"] = working(Site.FETCH, Site.WRITE) | {(Phase.STOP, Site.LEAVE): 1}
    return Profile(**usual | fields)


def given(key=b"k", value=b"v", partition=None, timestamp_ms=None):
    return GivenRecord(key, value, [], timestamp_ms, partition)


def copy_of(values, number=0):
    entries = (given(value=str(each).encode(), partition=0) for each in values)
    return Copy(number, [Input("in", each, at) for at, each in enumerate(entries)])


def page_with(outputs):
    """Return the results of a seed without ids, whose values are 1, 2 and 3."""
    return Page(copy_of([1, 2, 3]), records=list(outputs))


def expected_results_of(outputs, *names):
    return ExpectedResults(page_with(outputs), Ids(FIRST_ID, 3), names, ())


def invoice(order, **fields):
    return record({"order": order, **fields})


class Books:
    """The ledger of a seed of three orders with ids, after a baseline round with these results."""

    def __init__(self, results_of=lambda orders: map(invoice, orders), tables=()):
        self.ids = Ids(FIRST_ID, 3)
        self.ledger = Ledger(self.ids)
        page, orders = self.open()
        self.add(*results_of(orders))
        self.ledger.end_round(0)
        self.expected_results = ExpectedResults(page, self.ids, (), tables)

    def open(self, **fields):
        """Return the page of a new copy, and the ids of its orders."""
        number = self.ids.new_copy()
        orders = [self.ids.round_of(number) + at for at in (1, 2, 3)]
        return self.ledger.open_page(Page(copy_of(orders, number), **fields)), orders

    def add(self, *outputs):
        for each in outputs:
            self.ledger.add(each)


def has_opposite_needs(tried):
    """Return True if fencing needs a transaction at a call that another fault spares in one."""
    needs = [need for each in tried.faults for need in each.needs]
    is_spared = calls._OUTSIDE_TRANSACTIONS in needs and not tried.kills
    is_optional = tried.moment.callee in (Site.WRITE, Site.COMMIT)
    return is_spared and is_optional and FAULTS["fencing"] in tried.faults
