"""Chooses what happens to each request while the brokers are flaky.

It uses the faults of chaos mode, which every standard client should survive. They come in rotation,
not at random, so that all occur within a few seconds and a rerun gets the same ones.
"""

from collections import Counter
from typing import TYPE_CHECKING, Final

from kbroker.harness.control.chaos.repertoire import REPERTOIRES, Kind, Provocation
from kbroker.harness.control.rules import Effect

if TYPE_CHECKING:
    from kbroker.harness.control.chaos.cautions import Cautions
    from kbroker.harness.control.chaos.facts import Facts

PAUSE_S: Final = 0.4  # between two faults of one API, so that a retry gets through
SLOW_S: Final = 1.2  # longer than the usual timeout of a poll
# The other kinds have their own scenarios.
_KINDS: Final = (Kind.UNACKNOWLEDGED, Kind.REFUSED, Kind.SHORT)
_SLOW: Final = Provocation(Kind.HARSH, Effect(delay=SLOW_S))
# A client must not go on without the responses to these, however late they are. Each gets each
# fault only once, since a rebalance of two members needs many of them to succeed in a row.
_OF_A_START: Final = ("JoinGroup", "SyncGroup", "OffsetFetch", "ListOffsets", "InitProducerId")


class Flakiness:
    def __init__(self, cautions: Cautions) -> None:
        self._cautions = cautions
        self._turns: Counter[str] = Counter()  # by API, as are the others
        self._failed_s: dict[str, float] = {}
        self._has_just_failed: set[str] = set()
        self._slowed: set[str] = set()

    def effect_for(self, request: Facts, now_s: float) -> Effect:
        if (api := request.api) not in REPERTOIRES:
            return Effect()
        may_fail = api not in self._has_just_failed and (
            api not in self._failed_s or now_s >= self._failed_s[api] + PAUSE_S
        )
        self._has_just_failed.discard(api)
        if may_fail and (fault := self._next_fault(request)) is not None:
            self._cautions.note_hit(fault, request)
            self._failed_s[api] = now_s
            self._has_just_failed.add(api)
            return fault.effect
        may_be_slow = api in _OF_A_START and api not in self._slowed
        if may_be_slow and self._cautions.allows(_SLOW, request):
            self._slowed.add(api)
            return _SLOW.effect
        return Effect()

    def _next_fault(self, request: Facts) -> Provocation | None:
        api = request.api
        faults = [each for each in REPERTOIRES[api].provocations if each.kind in _KINDS]
        for _ in range(len(faults) - (self._turns[api] if api in _OF_A_START else 0)):
            fault = faults[self._turns[api] % len(faults)]
            self._turns[api] += 1
            if self._cautions.allows(fault, request):
                return fault
        return None
