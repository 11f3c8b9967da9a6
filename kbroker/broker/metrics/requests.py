"""Counts the requests of a broker, their errors and their times.

`RequestMeter.count` runs for every request, so it only adds. Scrapes sort and label.
"""

from collections import Counter, deque
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.requests.results import AWAITABLE, then
from kbroker.common.clock import stopwatch_s
from kbroker.common.security.principal import CONTROL
from kbroker.storage.disk.interface import FileRange
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.response_errors import error_codes

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.broker.partitions.counts import TopicCounts
    from kbroker.broker.requests.api import Api, Handle
    from kbroker.broker.requests.results import Result
    from kbroker.broker.requests.services import RequestContext

TIMES_MAX: Final = 1024  # of each version of an API, for the quantiles
# Timing costs more than counting, so only a sample is timed once there are TIMES_MAX times. The
# step is a prime, which does not keep hitting the same of several clients that take turns.
TIMING_STEP: Final = 17


class RequestMeter:
    """The counters of one version of one API."""

    __slots__ = ("_topics", "errors", "next_timed", "requests", "times_s")

    def __init__(self, topics: Mapping[str | bytes, TopicCounts]) -> None:
        self.requests = self.next_timed = 0
        self.errors: Counter[int] = Counter()
        self.times_s: deque[float] = deque(maxlen=TIMES_MAX)
        self._topics = topics

    def around(self, handle: Handle) -> Handle:
        """Return a handler that counts the requests, except those of the console and of scrapes."""

        def handle_and_count(request: Any, ctx: RequestContext) -> Result:
            if ctx.connection.principal is CONTROL:
                return handle(request, ctx)
            started_s = stopwatch_s() if self.requests >= self.next_timed else 0.0
            result = handle(request, ctx)
            if isinstance(result, AWAITABLE):
                return then(result, partial(self._counted, request, started_s))
            self.count(request, result, started_s)
            return result

        return handle_and_count

    def _counted(self, request: Any, started_s: float, response: Any) -> Any:
        self.count(request, response, started_s)
        return response

    def count(self, request: Any, response: Any, started_s: float) -> None:
        """Count a finished request. `started_s` is 0 unless it is timed."""
        self.requests += 1
        if started_s:
            self._note_time(self.times_s, started_s)
        for code in () if response is None else error_codes(response):
            self.errors[code] += 1

    def by_label(self, api: str) -> dict[str, tuple[int, list[float]]]:
        """Return the count and the times for each value of the label `request`."""
        return {api: (self.requests, [*self.times_s])}

    def _note_time(self, times_s: deque[float], started_s: float) -> None:
        times_s.append(stopwatch_s() - started_s)
        if self.requests >= TIMES_MAX:
            self.next_timed = self.requests + TIMING_STEP - 1


class _ProduceMeter(RequestMeter):
    """Does the same in one call, and without the generic search for errors."""

    __slots__ = ()

    def count(self, request: Any, response: Any, started_s: float) -> None:
        self.requests += 1
        if started_s:
            self._note_time(self.times_s, started_s)
        if response is not None:  # acks=0 has none
            for topic in response.responses:
                for partition in topic.partition_responses:
                    if partition.error_code:
                        self.errors[partition.error_code] += 1


class _FetchMeter(RequestMeter):
    """Also counts bytes, and tells followers from consumers."""

    __slots__ = ("_follower_requests", "_follower_times_s")

    def __init__(self, topics: Mapping[str | bytes, TopicCounts]) -> None:
        super().__init__(topics)
        self._follower_requests = 0
        self._follower_times_s: deque[float] = deque(maxlen=TIMES_MAX)

    def by_label(self, api: str) -> dict[str, tuple[int, list[float]]]:
        return {
            api: (self.requests, [*self.times_s, *self._follower_times_s]),
            "FetchConsumer": (self.requests - self._follower_requests, [*self.times_s]),
            "FetchFollower": (self._follower_requests, [*self._follower_times_s]),
        }

    def count(self, request: Any, response: Any, started_s: float) -> None:
        self.requests += 1
        is_consumer = request.replica_id < 0 and request.replica_state.replica_id < 0
        if not is_consumer:
            self._follower_requests += 1
        if started_s:
            self._note_time(self.times_s if is_consumer else self._follower_times_s, started_s)
        if response.error_code:
            self.errors[response.error_code] += 1
        for topic in response.responses:
            size = 0
            for partition in topic.partitions:
                if partition.error_code:
                    self.errors[partition.error_code] += 1
                elif type(records := partition.records) is FileRange:
                    size += records.size  # its len() would be another Python call
                elif records:
                    size += len(records)
            counts = self._topics.get(topic.topic or topic.topic_id)
            if counts is None:
                continue
            if is_consumer:
                counts.bytes_out += size
            else:
                counts.replication_bytes_out += size


class _ShareFetchMeter(RequestMeter):
    __slots__ = ()

    def count(self, request: Any, response: Any, started_s: float) -> None:
        super().count(request, response, started_s)
        for topic in response.responses:
            if (counts := self._topics.get(topic.topic_id)) is not None:
                counts.bytes_out += sum(len(each.records or b"") for each in topic.partitions)


_METERS: Final = {
    ApiKey.PRODUCE: _ProduceMeter,
    ApiKey.FETCH: _FetchMeter,
    ApiKey.SHARE_FETCH: _ShareFetchMeter,
}


def meter_for(api: Api, topics: Mapping[str | bytes, TopicCounts]) -> RequestMeter:
    """Create a meter that adds fetched bytes to `topics`, which has each by name and by id."""
    return _METERS.get(api.key, RequestMeter)(topics)
