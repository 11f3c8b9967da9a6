"""Bugs injected into Raft on purpose, to check that the simulation finds each.

`python -m tests.controller.raft.mutants [SEEDS]` prints how many seeds each one took.
"""

import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.controller.raft.candidate_rules import CandidateRules
from kbroker.controller.raft.follower_rules import FollowerRules
from kbroker.controller.raft.inflight_requests import Requests
from kbroker.controller.raft.leader_rules import LeaderRules
from kbroker.controller.raft.leader_state import LeaderState
from kbroker.controller.raft.role_state import RoleState
from kbroker.controller.raft.roles import Unattached
from kbroker.controller.raft.voters import Membership, MembershipHistory

from .storm import storm

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.controller.raft.messages import Fetch, FetchReply, Request

SEEDS: Final = 1000


def takes_watermark_while_diverging(
    self: FollowerRules, asked: Fetch, reply: FetchReply, now_ms: int
) -> None:
    on_records(self, asked, reply, now_ms)
    if reply.diverging is not None and reply.high_watermark >= 0:
        self._log_state.set_high_watermark(min(reply.high_watermark, self._log.end_offset))


def stores_no_vote(self: RoleState) -> None:
    persist(self)
    if isinstance(self.role, Unattached) and self.role.voted is not None:
        self._outbox.effects.persist = None


def commits_by_count_alone(self: LeaderState) -> bool:
    replicated = self.tracker.replicated_offset()
    if replicated <= (self.fresh_watermark or 0):
        return False
    self.fresh_watermark = replicated
    return True


def names_uncommitted_voters(self: MembershipHistory, end_offset: int) -> Membership:
    return self.latest


def keeps_voters_that_were_cut_off(self: MembershipHistory, offset: int) -> None:
    """Do nothing, so that truncated voter sets stay in effect."""


def takes_any_answer(self: Requests, token: int) -> tuple[int, Request] | None:
    for (_, node_id), under_way in self._under_way.items():
        if under_way.message is not None:
            return node_id, under_way.message
    return None


on_records = FollowerRules.on_records
persist = RoleState._persist


class Mutant(NamedTuple):
    """A bug, injected by replacing one attribute of a class."""

    name: str
    of: type
    attribute: str
    replacement: object

    @contextmanager
    def at_work(self) -> Iterator[None]:
        original = getattr(self.of, self.attribute)
        setattr(self.of, self.attribute, self.replacement)
        try:
            yield
        finally:
            setattr(self.of, self.attribute, original)


MUTANTS: Final = (
    Mutant(
        "a follower takes the high watermark of a reply that says that its log diverges",
        FollowerRules,
        "on_records",
        takes_watermark_while_diverging,
    ),
    Mutant(
        "a follower fetches on before its log is flushed",
        FollowerRules,
        "_is_durable",
        property(lambda self: True),
    ),
    Mutant("a vote is told before it is stored", RoleState, "_persist", stores_no_vote),
    Mutant(
        "records of older epochs are committed by count alone",
        LeaderState,
        "advance_watermark",
        commits_by_count_alone,
    ),
    Mutant(
        "a snapshot holds voters that are not committed",
        MembershipHistory,
        "at",
        names_uncommitted_voters,
    ),
    Mutant(
        "truncation does not give the voters before back",
        MembershipHistory,
        "truncate_to",
        keeps_voters_that_were_cut_off,
    ),
    Mutant(
        "a leader changes voters before a record of its epoch is committed",
        LeaderRules,
        "may_change_voters",
        property(
            lambda self: (
                self._role_state.leader_state is not None and self._voter_view.kraft_version > 0
            )
        ),
    ),
    Mutant("an answer counts whatever it answers", Requests, "end", takes_any_answer),
    Mutant(
        "only a voter stands for election, though its removal may be known to it alone",
        CandidateRules,
        "may_stand",
        property(lambda self: self._voter_view.is_voter),
    ),
)


def storms_to_find(mutant: Mutant, most: int) -> tuple[int, str] | None:
    """Return how many seeds it takes to find the mutant and the failure, or None."""
    with mutant.at_work():
        for seed in range(most):
            try:
                storm(seed)
            except AssertionError as error:
                return seed + 1, str(error)
    return None


def main() -> None:
    most = int(sys.argv[1]) if len(sys.argv) > 1 else SEEDS
    for mutant in MUTANTS:
        found = storms_to_find(mutant, most)
        if found is None:
            print(f"{mutant.name}: NOT FOUND in {most} storms")
        else:
            storms, error = found
            print(f"{mutant.name}: found after {storms} storms: {error[:100]}")


if __name__ == "__main__":
    main()
