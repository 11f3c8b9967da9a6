"""A search with a real ledger and scripted rounds of a second each."""

from contextlib import asynccontextmanager

import trio

from kbroker.drills.events.log import EventLog
from kbroker.drills.events.readings import Readings
from kbroker.drills.faults.moments import Link, Site
from kbroker.drills.judge.compare.ledger import Ledger
from kbroker.drills.plan.schedule import Schedule
from kbroker.drills.report_types import Accepted
from kbroker.drills.run.services.description import System
from kbroker.drills.search.rounds import Driver
from kbroker.drills.search.scenario_runner import ScenarioRunner
from kbroker.drills.search.search import Search
from kbroker.drills.wording import RESULT_HARMS
from tests.kbroker.drills.samples import (
    DB,
    Books,
    invoice,
    observed,
    options,
    profile,
    round_with,
    scenario,
    working,
)

RESETS = [f"db.{number}+reset" for number in range(1, 21)]


class LiveSystem:
    """Stands in for a live service, and for its round and its progress."""

    def __init__(self, ids, limits):
        self.limits, self.ledger, self.readings = limits, Ledger(ids), Readings({})
        self.progress, self.longest_wait_s = self, 0.0
        self.names, self.late = [], []
        self.log, self.round, self.number = EventLog(), self, 0
        self.outside, self.services, self.name = EventLog(), [self], ""


class World:
    """A service that loses the second of three orders in the scenarios that `loses` accepts."""

    def __init__(self):
        # A test may replace a step of the driver with one that calls the method of that name.
        self.driver = Driver()
        for step in (each for each in vars(Driver) if not each.startswith("_")):
            setattr(self.driver, step, getattr(self, step))
        self.books, self.starts, self.nodes = Books(), [], []
        self.faultless_starts = []  # which look for varying fields, and are not among `starts`
        self.open_count = 0
        self.reported_s = {}  # when each scenario was first reported as failed
        self.loses = lambda name: False
        self.results_of = lambda orders: map(invoice, orders)
        self.findings = lambda name: []
        self.round_s, self.interrupted_at_s = 1, float("inf")
        self.delay_s = None  # after which a lost result comes after all
        self.waits_s = []  # for missing results, which take no time on this clock

    @asynccontextmanager
    async def start_system(self, system, limits, *, nodes, settings):
        live = LiveSystem(self.books.ids, limits)
        self.starts.append(live.names)
        self.nodes.append(nodes)
        async with system.turns.turn():
            self.open_count += 1
            yield live
            self.open_count -= 1

    async def run_round(self, live, scenario, cut_s=None, results_of=None, **fields):
        await trio.sleep(self.round_s + scenario.is_drawn * scenario.wait_s)
        if not scenario.faults and not live.names:
            self.starts.pop()
            self.faultless_starts.append(live.names)
        live.names.append(name := str(scenario))
        self.books.ledger = live.ledger
        _, orders = self.books.open()
        self.orders = orders
        if self.loses(name):
            live.late.append(orders.pop(1))
        self.books.add(*(results_of or self.results_of)(orders))
        live.ledger.end_round(number := len(live.names))
        usual = {"findings": self.findings(name), "output": "printed"}
        if not scenario.faults:
            return round_with(number=number)
        return observed(name, number=number, **usual | fields)

    async def conclude(self, live, rounds):
        if live.late and self.delay_s is not None and self.delay_s <= live.limits.late_s:
            live.progress.longest_wait_s = self.delay_s
            for each in live.late:
                live.ledger.add(invoice(each))
            live.ledger.end_round(len(rounds))
        return rounds

    async def wait_out(self, live, rounds, limits):
        self.waits_s.append(limits.late_s)
        live.limits = limits
        return await self.conclude(live, rounds)

    async def stop_services(self, live, rounds):
        return rounds

    async def run(
        self,
        names,
        budget_s=300,
        can_share_start=True,
        detailed=(),
        essential=(),
        histories=(),
        seems_separate=False,
        **asked,
    ):
        system = self.system = System(
            options=options(**asked),
            template=None,
            profile=profile(calls=working(DB, Link("cache"), Site.WRITE, Site.COMMIT)),
            expected_results=self.books.expected_results,
            can_share_start=can_share_start,
            seems_separate=seems_separate,
        )
        told = set()

        def on_verdict(scenario):
            verdict = made.verdicts[scenario]
            is_sure = verdict.failures or verdict.same_as
            assert is_sure or all(e.rule in RESULT_HARMS for e in verdict.errors), "unconfirmed"
            told.add(scenario)
            if verdict.errors:
                self.reported_s.setdefault(str(scenario), trio.current_time())

        schedule = Schedule(
            scenarios=[*map(scenario, names)],
            search_s=budget_s,
            essential=[*map(scenario, essential)],
            histories=[[*map(scenario, each)] for each in histories],
            order=7,
        )
        self.runner = ScenarioRunner(system, self.driver, [*map(scenario, detailed)])
        made = self.search = Search(system, schedule, self.runner, on_verdict)
        with trio.move_on_after(self.interrupted_at_s):
            await made.run()
        assert told == made.verdicts.keys()
        assert not any(each.is_interim for each in made.verdicts.values())
        return {str(each): verdict for each, verdict in made.verdicts.items()}


def failed(verdicts):
    return {name: (e.failures, e.same_as) for name, e in verdicts.items() if e.errors}


def accepting(*scenarios):
    return [Accepted(reason="known", harm="lost", scenarios=list(scenarios))]
