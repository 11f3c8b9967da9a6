"""Two producers with one transactional id take it from each other in turn."""

from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING, Final

from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from kbroker.harness.check.events import Fenced, Initialized
    from kbroker.harness.check.rule import Table

TURNS: Final = 3  # a zombie is fenced once, and may fence its successor when it is restarted
TURN_S: Final = 60.0


@dataclass(slots=True)
class _Id:
    epoch: int  # with which its newest producer began
    taken_s: float = -inf  # when it was last taken from a producer that has yet to notice
    fenced_s: float = -inf
    turns: int = 0
    next_epoch: float = inf  # of the first producer that began after the last fencing
    # Whether each producer that was fenced had fenced the one before. A test of fencing starts
    # both anew.
    is_chain: bool = True


class ProducersFenceEachOther(CheckRule):
    NAME = "producers-fence-each-other"
    NEEDS_ALL_BROKERS = False

    def __init__(self) -> None:
        super().__init__()
        self._ids: Table[str, _Id] = self.table("transactional ids")

    def on_initialized(self, taken: Initialized) -> None:
        known = self._ids.get(taken.transactional_id)
        if known is not None:
            known.taken_s, known.epoch = taken.by.time_s, taken.epoch
            known.next_epoch = min(known.next_epoch, taken.epoch)
        self._ids.put(taken.transactional_id, known or _Id(taken.epoch))

    def on_fenced(self, fenced: Fenced) -> None:
        name, now_s = fenced.transactional_id, fenced.by.time_s
        state = self._ids.get(name)
        # The newest producer is fenced by a transaction's timeout, and each is told more than once.
        if state is None or fenced.epoch >= state.epoch or now_s - state.taken_s > TURN_S:
            return
        state.turns = state.turns + 1 if now_s - state.fenced_s <= TURN_S else 1
        state.is_chain = state.turns == 1 or (state.is_chain and fenced.epoch < state.next_epoch)
        state.taken_s, state.fenced_s, state.next_epoch = -inf, now_s, inf
        if state.turns == TURNS:
            state.turns = 0
            self.claims.append(
                self.finding(
                    "error" if state.is_chain else "warning",
                    fenced.by,
                    None,
                    f'Producers took the transactional id "{name}" from each other {TURNS} times '
                    "while both were running, and each time a transaction failed.",
                    f"Client {client_text(fenced.by)} shares that id with another producer.",
                    f"give each running producer its own {advice(fenced.by, 'transactional_id')}",
                )
            )
