"""Picks from the profile of a service the few facts that the judge needs."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kbroker.drills.troubles.profile import Profile


@dataclass(frozen=True, slots=True, kw_only=True)
class Habits:
    """How a service behaved in the calm run. See `Profile` for the meaning of the fields."""

    commits_all: bool = False  # it committed its input to the end, so commits show its progress
    never_commits: bool = False
    is_fed: bool = False
    is_parallel: bool = False
    separates_copies: bool = False
    has_group: bool = False
    has_share_group: bool = False
    has_state: bool = False
    has_transactions: bool = False
    has_transactional_offsets: bool = False
    lacks_read_committed: bool = False
    has_refusable_writes: bool = False
    acks: frozenset[int] = frozenset()
    framework: str = ""
    reader: str = ""
    writer: str = ""
    software: frozenset[str] = frozenset()


def habits_of(profile: Profile) -> Habits:
    return Habits(
        commits_all=profile.pace.commit_s is not None,
        never_commits=profile.never_commits,
        is_fed=profile.is_fed,
        is_parallel=profile.is_parallel,
        separates_copies=profile.separates_copies,
        has_group=profile.has_group,
        has_share_group=profile.has_share_group,
        has_state=profile.has_state,
        has_transactions=profile.has_transactions,
        has_transactional_offsets=profile.has_transactional_offsets,
        lacks_read_committed=profile.lacks_read_committed,
        has_refusable_writes=profile.has_refusable_writes,
        acks=profile.acks,
        framework=profile.framework,
        reader=profile.reader,
        writer=profile.writer,
        software=profile.software,
    )
