"""Lists the facts that decide whether a finding is an error, a warning or a note."""

from enum import Flag, auto
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping


class Fact(Flag):
    NONE = 0

    # What the user has promised for the service.
    EXACTLY_ONCE = auto()
    ORDERED = auto()
    # The service has promised nothing for these results: they are in a topic that another service
    # reads, or exactly-once is promised only for other topics. This fact also holds if an earlier
    # service has caused the duplicate by breaking its own promise.
    NO_PROMISE_THERE = auto()

    # What even a correct service may do after the round's faults. Their definitions say so.
    MAY_DUPLICATE = auto()  # as after a crash, a rebalance or a failed request
    MAY_REORDER = auto()
    MAY_CHANGE_RESULTS = auto()  # the fault changes what the right results are
    MAY_DROP = auto()  # the fault may cost some records
    MAY_STOP = auto()  # it may stall, keep exiting or commit no more, until an operator steps in
    MAY_STALL = auto()  # a stock client waits for longer than a drill does
    MAY_KEEP_EXITING = auto()  # the fault stays, so each new start fails too
    MAY_RESTART = auto()  # exiting until the fault is over is a correct way to wait
    MAY_ABANDON_WRITES = auto()  # the service has no chance to retry failed writes
    MAY_COMMIT_BACKWARDS = auto()
    # The fault has added records or offsets, and the service's results depend on those.
    MAY_SHIFT = auto()
    # The service may stop, and it makes no commits that would show how far it has got.
    MAY_STOP_UNSEEN = auto()
    # These are the very records that the fault has destroyed, or has delivered a second time.
    HIT_BY_FAULT = auto()

    # What happened in the round.
    FINISHED = auto()
    KEEPS_EXITING = auto()
    STUCK = auto()  # the service also has the finding `stuck`
    NOTHING_MISSING = auto()  # no result of the service is missing
    REQUEST_FAILED = auto()  # a request has failed, or a member was dropped from its group
    FETCHED_AGAIN = auto()  # the service has fetched some input a second time
    BAD_RECORD = auto()  # the fault has put a record amid the input that may be unreadable

    # What the baseline run has shown of the service.
    COMMITS_ALL = auto()  # it has committed its input to the very end
    MAY_RESEND = auto()  # it has a transactional producer, or one with acks but no idempotence

    # Facts about a duplicate.
    ADDITIONAL = auto()  # unlike any result of the baseline run, such as a total that is counted on
    OF_ABORTED_INPUT = auto()  # additional, in a round with input in an aborted transaction
    # The duplicate follows from a fault with MAY_DUPLICATE, even one of an earlier round, or from a
    # failed request, an exit or an earlier service. This fact does not hold if the service has
    # changed its group id, has no group, or has read its input from the beginning again.
    UNAVOIDABLE = auto()

    # The service has held back work while one of its input topics was quiet.
    HELD_BACK = auto()
    DID_NOT_WAIT_LATER = auto()  # it did the same work later without waiting for that topic
    SEPARATE_TOPICS = auto()  # no result joins records of two topics
    HAS_STATE = auto()  # it keeps a changelog, as a stream processor does

    # A share group has archived the record, or the service has rejected it. But the fault makes
    # that very record fail each time, or no result is missing for it.
    MAY_GIVE_UP = auto()
    WORKED_AFTER_RESTART = auto()  # a service exited in the baseline run, but its next start worked

    # The level that the checker has given to one of its own rules, unless that is an error.
    CHECKER_WARNS = auto()
    CHECKER_NOTES = auto()

    # These become known after a round has been graded.
    ACCEPTED = auto()  # an entry of [[accept]] covers the error or the warning
    NEEDS_NO_FAULT = auto()  # the loss or the duplicate also came in rounds without any fault

    @classmethod
    def of(cls, conditions: Mapping[Fact, object]) -> Fact:
        """Return the facts whose conditions are true."""
        return cls(sum(fact.value for fact, holds in conditions.items() if holds))
