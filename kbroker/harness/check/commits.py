"""Base class of rules that check one offset commit. Aborted commits are not reported."""

from typing import TYPE_CHECKING, Final

from .rule import CheckRule

if TYPE_CHECKING:
    from .events import Committed, Place, TransactionEnded
    from .rule import Claim, Table

TRANSACTIONS_MAX: Final = 1000
OFFSETS_MAX: Final = 100  # of one transaction


class CommitRule(CheckRule):
    def __init__(self) -> None:
        super().__init__()
        self._pending: Table[str, Table[tuple[str, Place], Claim]] = self.table(
            "transactions", TRANSACTIONS_MAX
        )

    def claim_once_stored(self, commit: Committed, claim: Claim) -> None:
        """Report a possible mistake now or, for a transactional `commit`, once that commits."""
        name = commit.transactional_id
        if name is None:
            self.claims.append(claim)
            return
        pending = self._pending.get(name) or self.table("offsets of a transaction", OFFSETS_MAX)
        self._pending.put(name, pending).put((commit.group, commit.place), claim)

    def on_transaction_ended(self, ended: TransactionEnded) -> None:
        pending = self._pending.pop(ended.transactional_id, None)
        if pending and ended.is_committed:
            self.claims += pending.values()
