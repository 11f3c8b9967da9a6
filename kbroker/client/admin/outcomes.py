"""The outcome of a request for each partition; those that can be retried are sent again."""

from typing import TYPE_CHECKING

from kbroker.client.errors import BrokerError, ClientError, Disconnected, error_code
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

    from kbroker.client.cluster import Cluster, TopicPartition
    from kbroker.wire.message import Message


class Outcomes:
    """Tracks each partition's result, so that one failure does not affect the others."""

    def __init__(self, cluster: Cluster, partitions: Iterable[TopicPartition], verb: str) -> None:
        """Track `partitions`. `verb`, such as "moved", completes "could not be ..." in errors."""
        self._cluster = cluster
        self._verb = verb
        self.left = dict.fromkeys(partitions)
        self.done: dict[TopicPartition, int] = {}
        self.failures: list[ClientError] = []
        self._passing: list[ClientError] = []  # retriable errors of the last attempt

    async def collect(self, ask: Callable[[], Awaitable[None]]) -> None:
        """Call `ask` to process the partitions in `left`, and again after a retriable error."""

        async def attempt() -> None:
            self._passing = []
            await ask()
            if self._passing:
                raise self._passing[0]

        try:
            await self._cluster.retry(attempt)
        except ClientError as error:
            self.failures += self._passing if error in self._passing else [error]

    def by_leader(self) -> dict[int, list[TopicPartition]]:
        """Group the remaining partitions by leader. Leaderless ones are left for a retry."""
        leaders: dict[int, list[TopicPartition]] = {}
        for topic, index in self.left:
            if self._cluster.has_leader(topic, index):
                leaders.setdefault(self._cluster.leader(topic, index), []).append((topic, index))
            else:
                self.take(topic, index, ErrorCode.LEADER_NOT_AVAILABLE)
        return leaders

    async def ask[ResponseT: Message](
        self, leader: int, request: Message, response_class: type[ResponseT]
    ) -> ResponseT | None:
        """Send a request to a leader. If it is unreachable, note the error and return None."""
        try:
            return await self._cluster.ask(leader, request, response_class)
        except Disconnected as error:
            self._passing.append(error)
            return None

    def take(self, topic: str, index: int, code: int, value: int = 0) -> None:
        """Record one partition's result."""
        partition = (topic, index)
        if code == ErrorCode.NONE:
            self.done[partition] = value
            self.left.pop(partition, None)
            return
        error = BrokerError(
            f"Partition {topic}-{index} could not be {self._verb}", error_code(code)
        )
        if error.code.retriable:
            self._passing.append(error)
            return
        self.failures.append(error)
        self.left.pop(partition, None)
