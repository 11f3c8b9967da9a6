"""A group commits the offsets of a partition both inside and outside transactions."""

from typing import TYPE_CHECKING

from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from kbroker.harness.check.events import Committed, Place
    from kbroker.harness.check.rule import Table


class OffsetsOutsideTransaction(CheckRule):
    NAME = "offsets-outside-transaction"
    NEEDS_ALL_BROKERS = False

    def __init__(self) -> None:
        super().__init__()
        self._inside: Table[tuple[str, Place], Committed] = self.table("partitions")
        self._outside: Table[tuple[str, Place], Committed] = self.table("partitions")

    def on_committed(self, commit: Committed) -> None:
        key = (commit.group, commit.place)
        if commit.transactional_id is not None:
            self._inside.put(key, commit)
        elif commit.member and commit.offset != commit.previous:
            self._outside.put(key, commit)
        inside, outside = self._inside.get(key), self._outside.get(key)
        if inside is None or outside is None:
            return
        # Another member may be a version of the application from before or after a migration.
        is_same_member = inside.member == outside.member
        if is_same_member or (not inside.member and commit is outside):
            del self._outside[key]
            self.claims.append(
                self.finding(
                    "warning",
                    outside.by,
                    commit.place,
                    f"Group {commit.group} committed offset {outside.offset} for {commit.place} "
                    "outside its transactions, where an abort cannot undo it.",
                    f"Client {client_text(outside.by)} commits by itself, although the producer "
                    f'"{inside.transactional_id}" also sends its offsets.',
                    "do not commit with the consumer; if it commits automatically, "
                    + advice(outside.by, "no_auto_commit"),
                    group=commit.group,
                    offsets=(outside.offset,),
                )
            )
