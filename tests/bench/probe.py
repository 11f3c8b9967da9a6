"""One client that appends and fetches batches, one at a time, and takes the time of each."""

import gc
import time
from itertools import repeat
from typing import TYPE_CHECKING, Self

from kbroker.compat.brokers import POLL_INTERVAL_S
from kbroker.compat.kit.waiting import attempts
from tests.bench.frames import (
    AnswerError,
    batch,
    check_produced,
    fetch_frame,
    fetched_at,
    produce_frame,
)
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Iterable
    from types import TracebackType

    from kbroker.compat.brokers import Broker
    from kbroker.compat.raw import RawClient

IN_FLIGHT = 8  # outstanding requests in `send_all`


def send_all(client: RawClient, topic: str, frames: Iterable[bytes]) -> None:
    """Send Produce requests, IN_FLIGHT at a time. Raises AnswerError."""
    under_way = 0
    for frame in frames:
        if under_way == IN_FLIGHT:
            check_produced(topic, client.read_frame())
            under_way -= 1
        client.send_frame(frame)
        under_way += 1
    for _ in range(under_way):
        check_produced(topic, client.read_frame())


def produce_first(client: RawClient, topic: str, frame: bytes) -> None:
    """Retry a Produce request until it succeeds: a broker may say that it leads before it does."""
    for attempt in attempts(f"{topic} takes no records", interval_s=POLL_INTERVAL_S):
        try:
            return check_produced(topic, client.exchange(frame))
        except AnswerError as error:
            attempt.result = error


class Probe:
    """Times appends and fetches on one partition, of which it is the only writer."""

    def __init__(
        self, broker: Broker, topic: str, *, records: int = 64, record_bytes: int = 1000
    ) -> None:
        """Connect, and prepare a batch of `records` records of `record_bytes` each."""
        self._topic = topic
        self._records = records
        batch_bytes = batch(records, record_bytes)
        self.batch_bytes = len(batch_bytes)
        self.batches = 0  # in the partition
        self._frame = produce_frame(topic, 0, batch_bytes)
        self._client = connect_unguarded(broker.host, broker.port, timeout_s=120)

    def __enter__(self) -> Self:
        produce_first(self._client, self._topic, self._frame)
        self.batches += 1
        gc.disable()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        gc.enable()
        self._client.close()

    def fill(self, size_bytes: int) -> None:
        """Append until the log has that many bytes, as fast as it goes."""
        wanted = max(size_bytes // self.batch_bytes - self.batches, 0)
        send_all(self._client, self._topic, repeat(self._frame, wanted))
        self.batches += wanted

    def appends(self, count: int) -> list[float]:
        """Append `count` batches and return the milliseconds of each."""
        times_ms = []
        for _ in range(count):
            before = time.perf_counter_ns()
            response = self._client.exchange(self._frame)
            times_ms.append((time.perf_counter_ns() - before) / 1e6)
            check_produced(self._topic, response)
        self.batches += count
        return times_ms

    def fetches(self, count: int) -> list[float]:
        """Fetch `count` batches spread evenly over the log, and return the ms of each."""
        times_ms = []
        for number in range(count):
            # The step is coprime to the count, so that consecutive fetches are far apart.
            slot = number * 7919 % count
            offset = slot * self.batches // count * self._records
            frame = fetch_frame(self._topic, 0, offset, self.batch_bytes)
            before = time.perf_counter_ns()
            response = self._client.exchange(frame)
            times_ms.append((time.perf_counter_ns() - before) / 1e6)
            fetched_at(self._topic, response)
        return times_ms

    def pairs(self, seconds: float) -> tuple[list[float], list[float]]:
        """Alternate appends and fetches of the last batch for this long, and return their times."""
        appends: list[float] = []
        fetches: list[float] = []
        until = time.perf_counter() + seconds
        while time.perf_counter() < until:
            appends += self.appends(1)
            fetches.append(self._fetch_last())
        return appends, fetches

    def _fetch_last(self) -> float:
        frame = fetch_frame(self._topic, 0, (self.batches - 1) * self._records, self.batch_bytes)
        before = time.perf_counter_ns()
        response = self._client.exchange(frame)
        elapsed_ms = (time.perf_counter_ns() - before) / 1e6
        fetched_at(self._topic, response)
        return elapsed_ms
