"""Chooses the requests at which fault triggers fire. It does no I/O and reads no clock."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.client.connection import CLIENT_ID
from kbroker.harness.check.rule import Table
from kbroker.harness.control.chaos.cautions import Cautions
from kbroker.harness.control.chaos.director import IN_A_ROW_MAX, SERIES_MAX

from .outage import Outage

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.harness.check.events import Written
    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.harness.control.chaos.repertoire import Provocation

    from .steps import Trigger

ENTRIES_MAX: Final = 10_000  # of each table; the oldest entry is forgotten


def is_refusable(write: Written) -> bool:
    """Return True if a trigger may reject this kind of write.

    Writes with acks=0, and idempotent writes outside a transaction, are never rejected.
    """
    is_only_idempotent = write.batch.header.has_producer_id and not write.transactional_id
    return write.acks != 0 and not is_only_idempotent


class Hit(NamedTuple):
    trigger: Trigger
    provocation: Provocation | None
    is_new: bool = True  # False for the further requests of an outage


@dataclass(slots=True)
class _Series:
    due: int  # the requests that must pass before the next hit
    gap: int
    hits: int = 0
    has_recovered: bool = False  # a request has passed since the last hit


class _Transactions:
    """Predicts from earlier requests whether a producer's transactions commit consumer offsets."""

    def __init__(self) -> None:
        self._has_offsets: Table[str, bool] = Table(ENTRIES_MAX)  # by transactional id, once known
        self._written: Table[str, bool] = Table(ENTRIES_MAX)  # whose open transaction has a write
        self._has_groups = False

    def note(self, facts: Facts) -> bool:
        """Record a request, and return whether it starts a transaction that only produces.

        That is the first Produce of a transaction that is not expected to commit consumer offsets.
        """
        self._has_groups |= bool(facts.groups)
        if not (name := facts.transactional_id):
            return False
        if facts.api == "TxnOffsetCommit" and facts.committed is not None:
            self._has_offsets.put(name, True)
        elif facts.commits_transaction and name not in self._has_offsets:
            self._has_offsets.put(name, False)
        if facts.api in ("EndTxn", "InitProducerId"):
            self._written.pop(name, None)
        if facts.api != "Produce" or name in self._written:
            return False
        self._written.put(name, True)
        return not self._has_offsets.get(name, self._has_groups)


class Aim:
    """Counts requests to decide when each trigger fires, since the broker's start or last reset."""

    def __init__(self, triggers: Sequence[Trigger]) -> None:
        self._triggers = triggers
        self._cautions = Cautions()
        self._series: dict[tuple[int, str | None], _Series] = {}
        self._outages = {at: Outage() for at, each in enumerate(triggers) if each.lasts_s}
        self._turns = [0] * len(triggers)
        self._in_a_row: Table[tuple[str, str], int] = Table(ENTRIES_MAX)  # by API and client id
        self._connections: Table[tuple[int, str | None, int, str], bool] = Table(ENTRIES_MAX)
        self._transactions = _Transactions()

    def decide(self, facts: Facts, now_s: float, *, is_busy: bool = False) -> Hit | None:
        """Return the trigger that fires at this request and the fault to inject, or None.

        With `is_busy`, no trigger fires, but a simulated outage that has begun still rejects
        requests.
        """
        if facts.client_id == CLIENT_ID:
            return None
        self._cautions.note(facts)
        facts = facts._replace(begins_without_offsets=self._transactions.note(facts))
        for at, trigger in enumerate(self._triggers):
            is_match = facts.api in trigger.apis and trigger.when(facts)
            if is_match and (hit := self._try(at, trigger, facts, now_s, is_busy)):
                return hit
        self._in_a_row.pop((facts.api, facts.client_id), None)
        return None

    def _try(
        self, at: int, trigger: Trigger, facts: Facts, now_s: float, is_busy: bool
    ) -> Hit | None:
        series = self._series_of(at, trigger, facts)
        allowed = self._allowed(at, trigger, facts)
        outage = self._outages.get(at)
        if outage is not None and allowed and outage.refuses(facts, now_s):
            for each in series:
                self._rest(each)
            return Hit(trigger, allowed[0], is_new=False)
        in_a_row = self._in_a_row.get((facts.api, facts.client_id), 0)
        is_due = any(each.due <= 0 and each.hits < trigger.times for each in series)
        if is_busy or not is_due or not allowed or in_a_row >= IN_A_ROW_MAX:
            for each in series:
                each.due -= 1
                each.has_recovered = each.hits > 0
            return None
        for each in series:
            each.hits += 1
            self._rest(each)
            each.gap *= 2
        self._in_a_row.put((facts.api, facts.client_id), in_a_row + 1)
        provocation = allowed[0]
        if provocation is not None:
            self._turns[at] = trigger.provocations.index(provocation) + 1
            self._cautions.note_hit(provocation, facts)
        if outage is not None:
            outage.until_s = now_s + trigger.lasts_s
            outage.refuses(facts, now_s)
        return Hit(trigger, provocation)

    @staticmethod
    def _rest(series: _Series) -> None:
        series.due, series.has_recovered = max(series.gap, 1), False

    def _series_of(self, at: int, trigger: Trigger, facts: Facts) -> list[_Series]:
        """Return the trigger's request counters for the topics or groups of this request.

        A request on a new connection sets a counter to fire at once, provided that the counter has
        let a request through since it last fired.
        """
        found = []
        for name in [None] if trigger.per is None else getattr(facts, f"{trigger.per}s"):
            if (at, name) not in self._series and len(self._series) < SERIES_MAX:
                self._series[at, name] = _Series(trigger.skip, trigger.gap)
            if (series := self._series.get((at, name))) is None:
                continue
            connection = (at, name, facts.node, facts.connection)
            if series.has_recovered and connection not in self._connections:
                series.due, series.gap = 0, trigger.gap
            self._connections.put(connection, True)
            found.append(series)
        return found

    def _allowed(self, at: int, trigger: Trigger, facts: Facts) -> Sequence[Provocation | None]:
        """Return the trigger's faults that are safe for this request, in round-robin order.

        Returns [None] for a trigger that has no request faults and only runs actions.
        """
        if not trigger.provocations:
            return [None]
        turn = self._turns[at]
        in_turn = trigger.provocations[turn:] + trigger.provocations[:turn]
        return [each for each in in_turn if self._cautions.allows(each, facts)]
