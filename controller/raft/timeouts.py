"""A node's timeouts and other settings, and its delays before an election.

Every random delay is drawn here.

Source: QuorumState, KafkaRaftClient.
"""

from typing import TYPE_CHECKING, NamedTuple

from .roles import TURNS_A_TIMEOUT

if TYPE_CHECKING:
    from random import Random

    from .voters import Endpoint

# At least this many split votes can be retried within one election timeout.
SPLITS_A_TIMEOUT = 4
# Without pre-votes: how many epochs may fail before nodes back off, and for how many election
# timeouts at most.
QUICK_EPOCHS = 2
BACKOFF_TIMEOUTS_MAX = 4
# For how many election timeouts after its start a static voter with an empty log abstains.
ABSTENTION_TIMEOUTS = 5


class RaftConfig(NamedTuple):
    """The `controller.quorum.*` settings and other Raft options of this node.

    A node that cannot find the leader among its voters asks `bootstrap_servers`. `listener` names
    the listener that quorum nodes use. A node that `can_become_voter` flushes its log before each
    fetch, because the leader may count it as a voter before it knows that itself.

    Without `has_pre_vote`, a voter becomes a candidate at once. Without `upgrades_kraft_version`,
    static voters do not tell the leader their directories, which kraft.version 1 would need.
    """

    election_timeout_ms: int = 1000
    election_backoff_max_ms: int = 1000
    fetch_timeout_ms: int = 2000
    fetch_max_bytes: int = 1 << 20
    fetch_snapshot_max_bytes: int = 1 << 20
    request_timeout_ms: int = 2000
    retry_backoff_ms: int = 20
    bootstrap_servers: tuple[Endpoint, ...] = ()
    fetch_max_wait_ms: int = 500
    listener: str = "CONTROLLER"
    can_become_voter: bool = True
    has_pre_vote: bool = True
    upgrades_kraft_version: bool = True


class Timeouts:
    """One node's election delays, which grow while epochs end without a commit."""

    def __init__(self, config: RaftConfig, rng: Random) -> None:
        self.abstains_until_ms = 0
        self._config = config
        self._rng = rng
        self._fruitless_epochs = 0  # entered since this node last saw a record committed

    def note_start(self, now_ms: int) -> None:
        self.abstains_until_ms = now_ms + ABSTENTION_TIMEOUTS * self._config.election_timeout_ms

    def note_new_epoch(self) -> None:
        self._fruitless_epochs += 1

    def note_commit(self) -> None:
        self._fruitless_epochs = 0

    def election_deadline(self, now_ms: int) -> int:
        timeout = self._config.election_timeout_ms
        return now_ms + timeout + self._rng.randrange(timeout + 1) + self.backoff_ms()

    def fetch_deadline(self, now_ms: int) -> int:
        return now_ms + self._config.fetch_timeout_ms

    def turns_ms(self, turns: int) -> int:
        """Return the time that this many voters get to stand, one after the other."""
        return turns * (self._config.election_timeout_ms // TURNS_A_TIMEOUT)

    @property
    def split_ms(self) -> int:
        """The longest pause after a split vote, not counting the backoff."""
        return self._config.election_timeout_ms // SPLITS_A_TIMEOUT

    def short_pause_ms(self) -> int:
        """Return a random pause before an election that need not wait for a timeout."""
        return self._rng.randrange(1 + self.split_ms) + self.backoff_ms()

    def succession_ms(self, place: int, successors: int) -> int:
        """Return the delay of the voter at `place` among the successors of a resigned leader.

        The most caught-up voter stands at once. The others wait longer the further behind they are.
        """
        if place == 0:
            return 0
        bound = self._config.election_backoff_max_ms
        return self._rng.randrange(bound // 2 + 1) + min(bound * place // successors, bound)

    def backoff_ms(self) -> int:
        """Return a random extra delay, whose range doubles with each epoch that has failed.

        Without pre-votes, every timeout ends the epoch for all voters. If disks or links are slow,
        candidates would otherwise split the vote, or depose each other, forever.
        """
        config = self._config
        failed = self._fruitless_epochs - QUICK_EPOCHS
        if config.has_pre_vote or failed <= 0:
            return 0
        splits = min(1 << min(failed, 16), SPLITS_A_TIMEOUT * BACKOFF_TIMEOUTS_MAX)
        return self._rng.randrange(1 + splits * config.election_timeout_ms // SPLITS_A_TIMEOUT)
