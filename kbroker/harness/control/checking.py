"""Runs the checker, which finds client mistakes, on the events and partition logs of all nodes.

The events of the nodes are merged by time. Imported only with --check.
"""

import logging
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.common.clock import monotonic_s
from kbroker.common.failures import report_failure
from kbroker.config.parsers.allowances import parse_allowance
from kbroker.harness.check.checker import Checker
from kbroker.harness.check.events import (
    Disturbed,
    Evicted,
    Greeted,
    Origin,
    Registered,
    Written,
    unpack,
)
from kbroker.harness.check.logs import DELETED, LogBatch, LogPart, LogQuestion

from .calls import Calls
from .errors import ControlError
from .link import plain_nursery
from .rules import REQUEST

if TYPE_CHECKING:
    from kbroker.harness.check.checker import CheckOutcome
    from kbroker.harness.check.events import Packed
    from kbroker.harness.check.findings import CheckFinding

    from .hub import Hub
    from .node import Method, Node

BUSY_S: Final = 0.01  # between two rounds, while there are events
IDLE_S: Final = 0.05
CALL_S: Final = 10.0  # a node that takes longer counts as out of reach
LEADER_S: Final = 2.0  # how long the last questions wait for an election
_WITHOUT_TRAFFIC: Final = (Disturbed.__name__, Evicted.__name__, Greeted.__name__)

log = logging.getLogger("kbroker.check")


class Checking:
    """Feeds the events of all nodes to the checker. `interfaces.Checks` documents the methods."""

    def __init__(self, hub: Hub) -> None:
        allowances = [parse_allowance(each) for each in hub.modes.allow]
        self._hub = hub
        self._checker = Checker(allowances, lambda finding: log.info("%s", finding))
        self._lock = trio.Lock()
        self._heard: set[int] = set()  # a node that has yet to start has missed nothing
        self._away: set[int] = set()
        self._clock_steps = 0
        self._has_failed = False

    async def run(self) -> None:
        while True:
            is_busy = await self.catch_up()
            await trio.sleep(BUSY_S if is_busy else IDLE_S)

    def name_framework(self, name: str, listener: str = "") -> None:
        self._checker.frameworks[listener] = name

    async def catch_up(self) -> bool:
        async with self._lock:
            return await self._round()

    async def outcome(self, *, is_final: bool, clear: bool = False) -> CheckOutcome:
        async with self._lock:
            await self._round()
            outcome = self._checker.outcome(await self._final() if is_final else ())
            if clear:
                self._checker.clear()
            return outcome

    async def conclude(self) -> None:
        async with self._lock:
            await self._round()
            for finding in await self._final():
                self._checker.add(finding)
            self._checker.forget()

    async def start_afresh(self) -> None:
        async with self._lock:
            await self._round()
            self._checker.forget()
            self._checker.forget_incidents()

    async def _round(self) -> bool:
        try:
            return await self._check_new_events()
        except Exception as error:
            self._give_up(error)
            return False

    async def _final(self) -> list[CheckFinding]:
        try:
            return await self._judge_final_claims()
        except Exception as error:
            self._give_up(error)
            return []

    def _give_up(self, error: Exception) -> None:
        """Switch off the checker after a bug in it, since any of its rules may have missed events.

        The brokers and the test operations keep running.
        """
        if not self._has_failed:
            self._has_failed = True
            log.error("The checker has failed, and is switched off.", exc_info=error)
            report_failure(error, "the checker")
            self._checker.give_up(f"kbroker has a bug in the checker ({type(error).__name__})")

    async def _check_new_events(self) -> bool:
        # Each node has all its events up to this time, so no earlier one can come later.
        until_s = monotonic_s()
        checker = self._checker
        events: list[Packed] = []
        handed = await self._ask_all(Calls.observed, until_s=until_s)
        self._heard.update(handed)
        away = self._heard.difference(handed)
        has_gap = bool(away ^ self._away)
        for node_id in away - self._away:
            checker.note_unchecked(f"Some mistakes that span the loss or return of node {node_id}.")
        self._away = away
        for node_id, each in handed.items():
            events += each["events"]
            for api, kinds in each["unobserved"].items():
                checker.do_without(kinds, f"kbroker has a bug in observing {api} requests")
            if each["has_failed_look_up"]:
                checker.note_unchecked(f"Some logs of node {node_id}, because of a bug in kbroker.")
            if each["has_overflowed"]:
                has_gap = True
                checker.note_unchecked(f"Some requests to node {node_id}, which came too fast.")
            # While a cluster starts on old data, its metadata lists nodes that have yet to join.
            has_clients = any(kind not in _WITHOUT_TRAFFIC for kind, _, _ in each["events"])
            if has_clients and not self._hub.nodes.keys() >= set(each["brokers"]):
                checker.limit_to_one_broker()
        if self._is_disturbing():
            checker.feed(Disturbed(Origin(until_s)))
        if self._hub.registry is not None and any(each[0] == Written.__name__ for each in events):
            checker.feed(Registered(Origin(until_s), await self._hub.registry.subjects()))
        for packed in sorted(events, key=lambda each: each[1][0]):
            event = unpack(packed, self._commands(packed[1][-1]))
            checker.feed(event)
            if self._hub.interceptor is not None:
                self._hub.interceptor.feed(event)
        if has_gap:
            checker.note_gap()
        checker.pass_time(until_s)
        if checker.questions:
            findings, left = await self._answer(list(checker.questions))
            checker.questions.clear()
            checker.questions.extend(left)
            for finding in findings:
                checker.add(finding)
        return bool(events)

    def _is_disturbing(self) -> bool:
        """Return True if a clock jump, a pause or a node fault may evict members from groups."""
        hub = self._hub
        has_advanced, self._clock_steps = hub.clock.steps != self._clock_steps, hub.clock.steps
        has_fault = any(each.rule.kind != REQUEST for each in hub.rules.active())
        return has_advanced or has_fault or any(each.is_paused for each in hub.nodes.values())

    def _commands(self, rule_ids: tuple[int, ...]) -> tuple[str, ...]:
        rules = self._hub.rules.by_id
        return tuple(rules[each].command() for each in rule_ids if each in rules)

    async def _judge_final_claims(self) -> list[CheckFinding]:
        claims = self._checker.final_claims()
        findings = [each for each in claims if not isinstance(each, LogQuestion)]
        left = [each for each in claims if isinstance(each, LogQuestion)]
        deadline = trio.current_time() + LEADER_S
        while left:
            more, left = await self._answer(left)
            findings += more
            if not left or trio.current_time() > deadline or await self._is_down():
                break
            await trio.sleep(IDLE_S)
        if left or self._checker.questions:
            self._checker.note_unchecked("What needs a look at a partition that had no leader.")
        return findings

    async def _is_down(self) -> bool:
        statuses = (await self._ask_all(Calls.status)).values()
        return 2 * sum(each["state"] == "running" for each in statuses) <= len(self._hub.nodes)

    async def _answer(
        self, questions: list[LogQuestion]
    ) -> tuple[list[CheckFinding], list[LogQuestion]]:
        """Read the offset ranges that the checker asks about from the leaders' logs.

        Returns the findings, and the questions to ask again because a partition has no leader.
        """
        spans = [(tuple(s.place), s.start_offset, s.end_offset) for q in questions for s in q.spans]
        cut_off = {each.id for each in self._hub.cut_off()}
        answers = await self._ask_all(Calls.look_up, spans=spans)
        # A node that is cut off may take itself for a leader that it no longer is.
        trusted = [each for node_id, each in answers.items() if node_id not in cut_off]
        by_span = iter(zip(*(trusted or [[None] * len(spans)]), strict=True))
        findings, left = [], []
        for question in questions:
            of_spans = [next(by_span) for _ in question.spans]
            parts = [_part(each) for each in of_spans]
            if None not in parts:
                if finding := question.judge([each for each in parts if each is not None]):
                    findings.append(finding)
            elif not any(set(each) == {DELETED} for each in of_spans if _part(each) is None):
                left.append(question)
        return findings, left

    async def _ask_all[**P, T](
        self, method: Method[P, T], /, *unused: P.args, **arguments: P.kwargs
    ) -> dict[int, T]:
        """Call `method` on all nodes, and return the results of those that respond, by node id."""
        results: dict[int, T] = {}

        async def ask(node: Node) -> None:
            with trio.move_on_after(CALL_S), suppress(ControlError):
                results[node.id] = await node.ask(method, *unused, **arguments)

        nodes = self._hub.select(None)
        if len(nodes) == 1:  # a task would cost more than the rest of a round without events
            await ask(nodes[0])
        else:
            async with plain_nursery() as nursery:
                for node in nodes:
                    nursery.start_soon(ask, node)
        return results


def _part(answers: tuple[Any, ...]) -> LogPart | None:
    """Return the log excerpt in the nodes' `answers`, or None unless exactly one node sent one."""
    given = [each for each in answers if isinstance(each, tuple)]
    if len(given) != 1:
        return None
    log_end_offset, batches = given[0]
    return LogPart(log_end_offset, [LogBatch(*each) for each in batches])
