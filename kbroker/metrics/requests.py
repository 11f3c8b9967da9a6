"""Counts the requests of a broker, their errors and their times.

`RequestMeter.count` runs for every request, so it only adds. Scrapes sort and label.
"""

from __future__ import annotations

from collections import Counter, deque
from time import perf_counter
from typing import TYPE_CHECKING, Any, Final

from kbroker.wire.api_keys import ApiKey
from kbroker.wire.response_errors import error_codes

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.partitions.counts import TopicCounts
    from kbroker.requests.api import Api

TIMES_MAX: Final = 1024  # of each version of an API, for the quantiles


class RequestMeter:
    """The counters of one version of one API."""

    __slots__ = ("_topics", "errors", "requests", "times_s", "total_s")

    def __init__(self, topics: Mapping[str | bytes, TopicCounts]) -> None:
        self.requests = 0
        self.errors: Counter[int] = Counter()
        self.times_s: deque[float] = deque(maxlen=TIMES_MAX)
        self.total_s = 0.0
        self._topics = topics

    def count(self, request: Any, response: Any, started_s: float) -> None:
        """Count a finished request. `response` is None for a Produce with acks=0."""
        elapsed_s = perf_counter() - started_s
        self.requests += 1
        self.total_s += elapsed_s
        self.times_s.append(elapsed_s)
        if response is not None:
            self._inspect(request, response)

    def _inspect(self, request: Any, response: Any) -> None:
        for code in error_codes(response):
            self.errors[code] += 1


class _ProduceMeter(RequestMeter):
    __slots__ = ()

    def _inspect(self, request: Any, response: Any) -> None:
        # Several times as fast as `error_codes`.
        for topic in response.responses:
            for partition in topic.partition_responses:
                if partition.error_code:
                    self.errors[partition.error_code] += 1


class FetchMeter(RequestMeter):
    """Counts the fetches of consumers, and hands those of other brokers to `followers`."""

    __slots__ = ("followers",)

    def __init__(self, topics: Mapping[str | bytes, TopicCounts]) -> None:
        super().__init__(topics)
        self.followers = RequestMeter(topics)

    def count(self, request: Any, response: Any, started_s: float) -> None:
        is_consumer = request.replica_id < 0 and request.replica_state.replica_id < 0
        RequestMeter.count(self if is_consumer else self.followers, request, None, started_s)
        if response.error_code:
            self.errors[response.error_code] += 1
        for topic in response.responses:
            size = 0
            for partition in topic.partitions:
                if partition.error_code:
                    self.errors[partition.error_code] += 1
                elif partition.records is not None:
                    size += len(partition.records)
            counts = self._topics.get(topic.topic or topic.topic_id)
            if counts is None:
                continue
            if is_consumer:
                counts.bytes_out += size
            else:
                counts.replication_bytes_out += size


class _ShareFetchMeter(RequestMeter):
    __slots__ = ()

    def _inspect(self, request: Any, response: Any) -> None:
        super()._inspect(request, response)
        for topic in response.responses:
            if (counts := self._topics.get(topic.topic_id)) is not None:
                counts.bytes_out += sum(len(each.records or b"") for each in topic.partitions)


_METERS: Final = {
    ApiKey.PRODUCE: _ProduceMeter,
    ApiKey.FETCH: FetchMeter,
    ApiKey.SHARE_FETCH: _ShareFetchMeter,
}


def meter_for(api: Api, topics: Mapping[str | bytes, TopicCounts]) -> RequestMeter:
    """Create a meter that adds fetched bytes to `topics`, which has each by name and by id."""
    return _METERS.get(api.key, RequestMeter)(topics)
