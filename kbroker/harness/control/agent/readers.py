"""Remembers which connections fetch which partitions.

A consumer fetches a partition only once it has a position there, so this is how a broker can tell
that a record written now will be read.
"""

from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.clock import monotonic_s

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from kbroker.broker.node.assembly import Parts
    from kbroker.broker.requests.services import RequestContext, Services
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.harness.control.targets import TopicName
    from kbroker.wire.messages.fetch import FetchRequest

    from .network import ControlledNetwork

CONNECTIONS_MAX: Final = 10_000  # the one that has been silent for longest is forgotten first


class Reading(NamedTuple):
    """The latest fetch of one partition on one connection."""

    topic: str
    partition: int
    client_id: str
    time_s: float  # of monotonic_s(), which all nodes on a machine share
    first_offset: int  # of the first fetch
    offset: int


@dataclass(slots=True)
class _Reader:
    connection: ConnectionInfo
    session_id: int = 0
    time_s: float = 0.0
    # The fields of each `Reading`, which would take longer to build than the rest of `heard`.
    fetches: dict[tuple[str, int], tuple[str, float, int, int]] = field(default_factory=dict)


class Readers:
    """Tracks which partitions each client connection has fetched, until it closes."""

    def __init__(self, network: ControlledNetwork) -> None:
        self._network = network
        self._readers: dict[int, _Reader] = {}

    def heard(self, request: FetchRequest, ctx: RequestContext, topic_name: TopicName) -> None:
        key = id(ctx.connection)
        known = self._readers.pop(key, None)  # to make it the last
        reader = self._readers[key] = known or self._new(ctx.connection)
        reader.session_id = request.session_id if request.session_epoch > 0 else 0
        time_s = reader.time_s = monotonic_s()
        fetches, client_id = reader.fetches, ctx.client_id or ""
        for topic in request.topics:
            name = topic.topic or topic_name(topic.topic_id) or ""
            for each in topic.partitions:
                if ctx.services.partitions.get(name, each.partition) is not None:
                    where, offset = (name, each.partition), each.fetch_offset
                    last = fetches.get(where)
                    fetches[where] = (client_id, time_s, last[2] if last else offset, offset)

    def _new(self, connection: ConnectionInfo) -> _Reader:
        """Make room for another connection, and return its reader."""
        if len(self._readers) >= CONNECTIONS_MAX:
            del self._readers[next(iter(self._readers))]
        connection.when_lost("readers", partial(self._forget, id(connection)))
        return _Reader(connection)

    def _forget(self, key: int) -> None:
        self._readers.pop(key, None)

    def find(self, services: Services, topics: Collection[str]) -> Iterator[Reading]:
        """Yield the fetches of these topics by clients that are still connected."""
        self._readers = {
            key: each
            for key, each in self._readers.items()
            if self._network.is_connected(each.connection)
        }
        for reader in self._readers.values():
            # An incremental fetch also reads the partitions of its session that it does not name.
            session = services.fetch_sessions.partitions_of(reader.session_id)
            implied = {(each.topic, each.index) for each in session}
            for where, fields in reader.fetches.items():
                each = Reading._make(where + fields)
                if each.topic in topics and _is_in_range(services, each):
                    yield each._replace(time_s=reader.time_s) if where in implied else each


def _is_in_range(services: Services, reading: Reading) -> bool:
    """Return whether the fetch offset is within the log, so the client needs no offset reset."""
    partition = services.partitions.get(reading.topic, reading.partition)
    return (
        partition is not None
        and partition.log.log_start_offset <= reading.offset <= partition.log.log_end_offset
    )


def loaded_share_partitions(services: Services, group_id: str) -> list[tuple[str, int]]:
    """Return the partitions led by this broker for which a share group's start offset is loaded."""
    shares = services.shares.started
    return [
        (each.replica.topic, each.replica.index)
        for each in (shares.delivery.partitions() if shares else ())
        if each.key.group_id == group_id and each.is_loaded and each.error is None
    ]


def matched_topics(parts: Parts, group_id: str) -> list[str] | None:
    """Return the topics that match a group's regex subscriptions and that its ACLs allow.

    Returns None if the coordinator last resolved the regexes before the newest topic was created,
    or if this broker does not coordinate the group.
    """
    from kbroker.broker.coordinators.group.consumer.group import (
        ConsumerGroup,  # not needed for a start
    )

    newest = next(reversed(parts.controller.image.topics_by_id), None)
    for partition in parts.groups.get().runtime.loaded_partitions():
        group = partition.shard.modern.groups.get(group_id)
        if isinstance(group, ConsumerGroup):
            scans = map(group.regex_scans.get, group.subscribed_regexes)
            if all(each is not None and each.newest_topic_id == newest for each in scans):
                return [name for each in group.resolved_regexes.values() for name in each.topics]
    return None
