"""What an application's clients share: its topics, its connections, and how late they have been."""

import threading
import time
from collections import defaultdict, deque
from dataclasses import dataclass, field, replace
from math import inf
from random import Random
from typing import TYPE_CHECKING

from kbroker.compat.behaviour.transactions import TransactionalProducer
from kbroker.compat.kit.producers import TIMEOUT_MS
from kbroker.compat.marks import Invariant
from kbroker.compat.placing import TRANSACTION
from kbroker.compat.raw import TIMEOUT_S, RawClient
from kbroker.compat.reports.stock_clients import APIS
from kbroker.compat.reports.tables import table
from kbroker.wire.api_keys import ApiKey

from .ledger import Broken, Partition
from .settings import Setting, value_of

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.compat.served import Prefer
    from kbroker.wire.message import Message
    from kbroker.wire.messages.metadata import MetadataResponseTopic

    from .conditions import Conditions
    from .ledger import Ledger
    from .settings import Settings

LATE_S = 2.5  # a response or a thread that is this late may cost a member its session
HEARTBEAT_GAP_S = 4.0  # and so may this time between two heartbeats
REBALANCE_S = 30  # the wait for the other members, before the request's own timeout begins
LOOK_S = 0.2
NEED_NEW_OFFSET_APIS = frozenset((Setting.CONSUMER_GROUP, Setting.TRANSACTIONAL_COMMITS))


class Stopped(Exception):
    """The application has ended while a client waited."""


@dataclass
class Shared:
    """The state of one application."""

    conditions: Conditions
    settings: Settings
    seed: str
    ledger: Ledger
    topics: dict[str, MetadataResponseTopic] = field(default_factory=dict)
    group: str = ""
    has_backlog: bool = False  # for which a consumer with small limits waits
    produced: threading.Event = field(default_factory=threading.Event)
    stopped: threading.Event = field(default_factory=threading.Event)
    # The last times at which a response or a thread was late, and at which a heartbeat was.
    late_at: float = -inf
    heartbeat_late_at: float = -inf
    grown_at: float = -inf  # when a consumer last got records that none had read before

    @property
    def partitions(self) -> list[Partition]:
        return [
            Partition(name, number)
            for name, topic in self.topics.items()
            for number in range(len(topic.partitions))
        ]

    def partition(self, name: str, topic_id: bytes, number: int) -> Partition:
        """Return a partition that a response names by its topic's name or id. Raises Broken."""
        name = name or next((n for n, one in self.topics.items() if one.topic_id == topic_id), "")
        if name not in self.topics or not 0 <= number < len(self.topics[name].partitions):
            raise Broken(Invariant.RESPONSES, "a response names a partition that nobody asked for")
        return Partition(name, number)

    def leader_epoch(self, partition: Partition) -> int:
        found = self.topics[partition.topic].partitions
        return next(one.leader_epoch for one in found if one.partition_index == partition.number)

    def note_lateness(self, due: float) -> None:
        """Note the end of something that should have ended at `due`."""
        if (now := time.monotonic()) - due > LATE_S:
            self.late_at = now

    def sleep(self, seconds: float) -> None:
        """Sleep, and note if that takes too long. Raises Stopped."""
        due = time.monotonic() + max(seconds, 0)
        is_stopped = self.stopped.wait(max(seconds, 0))
        self.note_lateness(due)
        if is_stopped:
            raise Stopped


class Connection(RawClient):
    """A connection that notes late responses, and that no other thread's requests disturb."""

    def __init__(self, shared: Shared) -> None:
        broker = shared.conditions.broker
        guard = broker.connector.guard and broker.connector.guard.for_another_thread()
        own = replace(broker.connector, guard=guard, waits=None, history=deque(maxlen=0))
        own.latest = None
        self._shared = shared
        self.heartbeat_at = inf  # when a member's session last began anew, at the earliest
        self.due_at = inf  # after which the open transaction has taken too long
        super().__init__(broker.host, broker.port, own)
        try:  # a broker that has too many connections closes this one here, which is no verdict
            self.served = dict(self.served)
        except BaseException:
            self.close()
            raise

    def use_versions_of(self, client: str, *excepted: int) -> None:
        """Send no later versions than a stock client does, if the broker serves those."""
        for name, newest in table("newest")[client].items():
            key = APIS[name].key
            if newest in self.served.get(key, ()) and key not in excepted:
                self.served[key] = range(self.served[key].start, newest + 1)

    @property
    def requests(self) -> int:
        return self._correlation_id

    @property
    def is_login_due(self) -> bool:
        return time.monotonic() > self._renew_at

    def has(self, key: ApiKey, version: int) -> bool:
        return self.served.get(key, range(0)).stop > version

    def receive[R: Message](
        self, correlation_id: int, version: int | Prefer, response: type[R]
    ) -> R:
        if response.API_KEY in (ApiKey.JOIN_GROUP, ApiKey.SYNC_GROUP):
            self._await_other_members()
        due_at = min(time.monotonic(), self.due_at)
        found = super().receive(correlation_id, version, response)
        self._shared.note_lateness(-inf if getattr(found, "throttle_time_ms", 0) else due_at)
        self.note_heartbeat_gap()
        return found

    def note_heartbeat_gap(self) -> None:
        if (now := time.monotonic()) - self.heartbeat_at > HEARTBEAT_GAP_S:
            self._shared.heartbeat_late_at = now

    def _await_other_members(self) -> None:
        """Wait for a response to begin. A member's session does not run out meanwhile."""
        self.note_heartbeat_gap()
        for _ in range(round(REBALANCE_S / LOOK_S)):
            self.heartbeat_at = began = time.monotonic()
            is_readable = self.has_response(LOOK_S)
            self._shared.note_lateness(began + LOOK_S)
            if is_readable:
                return
            self._shared.sleep(0)
        self.heartbeat_at = inf


class Client:
    """A producer, a consumer or an observer, which runs in a thread of its own."""

    raw: Connection

    def __init__(self, shared: Shared, number: int) -> None:
        self.shared, self.number = shared, number
        self.settings, self.ledger = shared.settings, shared.ledger
        self.random = Random(f"{shared.seed} {type(self).__name__} {number}")
        self.timeout_s = shared.conditions.broker.connector.capped(TIMEOUT_S)
        self.step_began = time.monotonic()  # a request or a wait that times out began after this

    def prepare(self) -> None:
        """Do what precedes the workload. Other checks judge that, so a failure is no verdict."""
        self.connect()

    def run(self) -> None:
        raise NotImplementedError

    def connect(self) -> None:
        """Open a connection, in place of the current one."""
        self.close()
        began = time.monotonic()
        self.raw = Connection(self.shared)
        self.shared.note_lateness(began)
        if client := value_of(self.settings, "versions"):
            is_new = self.settings & NEED_NEW_OFFSET_APIS
            self.raw.use_versions_of(
                client, *((ApiKey.OFFSET_COMMIT, ApiKey.OFFSET_FETCH) if is_new else ())
            )

    def close(self) -> None:
        if hasattr(self, "raw"):
            self.raw.close()
            self.raw.connector.latest = None  # a failure to connect is not that request's

    def new_transactional_producer(self, timeout_ms: int = TIMEOUT_MS) -> TransactionalProducer:
        conditions = self.shared.conditions
        level = conditions.target.features.get("transaction.version", 0)
        # Clients with older versions keep to transaction.version 1.
        level = level if self.raw.has(ApiKey.END_TXN, 5) else 1
        return TransactionalProducer(self.raw, conditions.new_name(TRANSACTION), level, timeout_ms)


def by_topic(partitions: Iterable[Partition]) -> dict[str, list[int]]:
    numbers = defaultdict(list)
    for topic, number in partitions:
        numbers[topic].append(number)
    return numbers
