"""The state machine that follows one leader: it decides which partitions to fetch, and when.

It does no I/O and reads no clock. `driver.py` sends its requests, and `applier.py` writes the
results to the logs. One Fetch is in flight at a time. The next one tells the leader how far the
replicas are, so it follows at once.

    DISCONNECTED --connected--> READY --next_request--> FETCHING --receive--> APPLYING
                                  ^                                              |
                                  +------------- next_result: None --------------+

`disconnected` leads back from every state. A partition that fails, is throttled or waits for its
disk is paused, so that the others continue.

Source: ReplicaFetcherThread.
"""

from __future__ import annotations

from collections import deque
from enum import Enum, auto
from math import inf
from typing import TYPE_CHECKING, Final

from kbroker.client.errors import Disconnected, check
from kbroker.wire.messages.fetch import FetchRequest, ReplicaState

from .following import RETRY_S, Following
from .session import EPOCH_INITIAL, NO_SESSION, Session

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.partitions.partition import Partition
    from kbroker.config import BrokerConfig
    from kbroker.wire.messages.fetch import FetchResponse, PartitionData

    from .following import Key

# A fetch waiting at the leader is interrupted when partitions are added: after this delay, and at
# most this often.
INTERRUPTED_AFTER_S: Final = 0.02
INTERRUPTED_EVERY_S: Final = 0.25
# Bounds on a throttle pause. The maximum lets a changed rate take effect.
THROTTLED_S_MIN, THROTTLED_S_MAX = 0.01, 1.0


class State(Enum):
    DISCONNECTED = auto()
    READY = auto()  # for the next Fetch
    FETCHING = auto()  # a Fetch is in flight
    APPLYING = auto()  # its results are being written to the logs


class Fetcher:
    """The partitions that are fetched over one connection to a leader."""

    def __init__(self, leader_id: int, config: BrokerConfig) -> None:
        self.leader_id = leader_id
        self.state = State.DISCONNECTED
        self.following: dict[Key, Following] = {}
        self.lagging: dict[Key, Following] = {}  # unpaused, and possibly out of sync
        self.resume_at = inf  # when the first pause ends
        self.results: deque[tuple[Key, PartitionData]] = deque()  # not yet applied
        self.timeout_s = config.replica_socket_timeout_ms / 1000
        self._config = config
        self._session = Session()
        self._paused: dict[Key, Following] = {}
        self._retry_s = RETRY_S  # the next backoff after a failed request
        self._times_out_at = self._interrupt_at = inf  # of the Fetch in flight
        self._interrupted_at = -inf

    # Partitions

    def add(self, partition: Partition, now_s: float) -> None:
        """Start fetching the partition from its log end offset. This may advance `deadline_s`."""
        following = Following(partition)
        self.following[following.key] = following
        self._unpause(following)
        if partition.flushing:
            # A fetch would claim that its records are durable.
            self.pause(following, now_s + following.pause_s)
        soon_s = max(now_s + INTERRUPTED_AFTER_S, self._interrupted_at + INTERRUPTED_EVERY_S)
        self._interrupt_at = min(self._interrupt_at, soon_s)

    def remove(self, partition: Partition) -> Following | None:
        """Stop fetching the partition.

        Pass the result to `Truncator.settle` before anything else writes to the log.
        """
        following = self.following.pop((partition.topic_id, partition.index), None)
        if following is not None:
            self._paused.pop(following.key, None)
            self.lagging.pop(following.key, None)
            self._session.remove(following)
        return following

    def follows(self, following: Following) -> bool:
        """Return False if the replica has been removed, so that others may write to its log."""
        return self.following.get(following.key) is following

    def note_moved(self, partition: Partition) -> None:
        """Report the partition's log start and end offsets in the next request."""
        key = (partition.topic_id, partition.index)
        if key not in self._paused:
            self._session.include(self.following[key])

    def note_lag(self, following: Following, leader_high_watermark: int) -> None:
        """Record whether the replica lacks committed records."""
        if leader_high_watermark <= following.partition.log_end_offset:
            self.lagging.pop(following.key, None)
        elif following.key not in self._paused:
            self.lagging[following.key] = following

    # Pauses

    @property
    def has_work(self) -> bool:
        """Whether any partition is not paused."""
        return len(self.following) > len(self._paused)

    def pause(self, following: Following, until_s: float) -> None:
        """Take the partition out of the fetch session for a while."""
        following.retry_at = until_s
        self.resume_at = min(self.resume_at, until_s)
        self._paused[following.key] = following
        self.lagging.pop(following.key, None)
        self._session.exclude(following)

    def back_off(self, following: Following, now_s: float) -> None:
        """Pause a partition after an error, for longer each time."""
        self.pause(following, now_s + following.pause_s)
        following.pause_s = self._longer(following.pause_s)

    def throttle(self, covers: Callable[[str, int], bool], excess_s: float, now_s: float) -> None:
        """Pause the out-of-sync replicas that an exceeded throttle `covers` (KIP-73)."""
        until_s = now_s + min(max(excess_s, THROTTLED_S_MIN), THROTTLED_S_MAX)
        for following in list(self.lagging.values()):
            partition = following.partition
            if partition.node_id not in partition.isr and covers(partition.topic, partition.index):
                self.pause(following, until_s)

    def resume(self, now_s: float) -> None:
        """Resume the partitions whose pause is over."""
        if now_s < self.resume_at:
            return
        for following in [each for each in self._paused.values() if each.retry_at <= now_s]:
            if following.is_busy:
                following.retry_at = now_s + following.pause_s
            else:
                self._unpause(following)
        self.resume_at = min((each.retry_at for each in self._paused.values()), default=inf)

    def _unpause(self, following: Following) -> None:
        self._paused.pop(following.key, None)
        self.lagging[following.key] = following
        self._session.include(following)

    def _longer(self, pause_s: float) -> float:
        return min(2 * pause_s, self._config.replica_fetch_backoff_ms / 1000)

    # Rounds

    def connected(self) -> None:
        """Begin a new fetch session, which also closes the previous one."""
        assert self.state is State.DISCONNECTED
        self.state = State.READY
        self._session.epoch = EPOCH_INITIAL

    def next_request(self, broker_epoch: int, now_s: float) -> FetchRequest:
        """Return the Fetch to send now. Its response is due by `deadline_s`."""
        assert self.state is State.READY
        self.state = State.FETCHING
        self._times_out_at, self._interrupt_at = now_s + self.timeout_s, inf
        config, session = self._config, self._session
        if session.epoch == EPOCH_INITIAL:
            session.include_only(
                {key: each for key, each in self.following.items() if key not in self._paused}
            )
        return FetchRequest(
            replica_state=ReplicaState(config.node_id, broker_epoch),
            max_wait_ms=config.replica_fetch_wait_max_ms,
            min_bytes=config.replica_fetch_min_bytes,
            max_bytes=config.replica_fetch_response_max_bytes,
            session_id=session.id,
            session_epoch=session.epoch,
            topics=session.take_changed(config.replica_fetch_max_bytes),
            forgotten_topics_data=session.take_forgotten(),
        )

    def receive(self, response: FetchResponse) -> None:
        """Queue a response's results. Raises ClientError if the leader refuses a new session."""
        assert self.state is State.FETCHING
        self.state = State.APPLYING
        if not response.error_code:
            self._session.advance(response.session_id)
            for topic in response.responses:
                for result in topic.partitions:
                    self.results.append(((topic.topic_id, result.partition_index), result))
        elif self._session.epoch == EPOCH_INITIAL:
            check(response.error_code, f"Broker {self.leader_id} refuses to be followed")
        else:  # the leader has evicted the session, or disagrees about its state
            self._session.advance(NO_SESSION)
        self._retry_s = RETRY_S

    def next_result(self) -> tuple[Following, PartitionData] | None:
        """Return the next result to apply and its replica, or None if the round is over."""
        assert self.state is State.APPLYING
        while self.results:
            key, result = self.results.popleft()
            following = self.following.get(key)
            if following is not None and following.is_asked:  # else its leader epoch has changed
                return following, result
        self.state = State.READY
        return None

    # Failures

    @property
    def deadline_s(self) -> float:
        """The time at which to give up the Fetch in flight, if there is one."""
        return min(self._times_out_at, self._interrupt_at) if self.state is State.FETCHING else inf

    def give_up(self, now_s: float) -> None:
        """Give up a Fetch at its deadline. Raises Disconnected unless it is only interrupted."""
        if self._times_out_at < self._interrupt_at:
            raise Disconnected(f"It has not answered a Fetch within {self.timeout_s:g} s.")
        self._interrupted_at = now_s
        self._retry_s = RETRY_S

    def disconnected(self) -> None:
        """Drop the current round. The next session fetches its records again."""
        self.state = State.DISCONNECTED
        self.results.clear()

    def next_backoff_s(self) -> float:
        """Return how long to wait after a failed request or connection."""
        backoff_s, self._retry_s = self._retry_s, self._longer(self._retry_s)
        return backoff_s
