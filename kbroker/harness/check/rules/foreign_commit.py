"""A member changes the committed offset of a partition that another member owns."""

from typing import TYPE_CHECKING

from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.commits import CommitRule
from kbroker.harness.check.libraries import LIBRARIES

if TYPE_CHECKING:
    from kbroker.harness.check.events import Committed


class ForeignCommit(CommitRule):
    NAME = "foreign-commit"
    NEEDS_ALL_BROKERS = False

    def on_committed(self, commit: Committed) -> None:
        if not commit.member or commit.owner is None or commit.offset == commit.previous:
            return
        is_unavoidable = LIBRARIES[commit.by.library].hides_rebalances
        self.claim_once_stored(
            commit,
            self.finding(
                "note" if is_unavoidable else "error",
                commit.by,
                commit.place,
                f"Group {commit.group} has offset {commit.offset} for {commit.place} from a member "
                "that does not own the partition.",
                f"Client {client_text(commit.by)} committed it while the partition was assigned to "
                f'another member, of client "{commit.owner}".',
                f"commit only assigned partitions, and {advice(commit.by, 'revocation')}",
                group=commit.group,
                offsets=(commit.offset,),
            ),
        )
