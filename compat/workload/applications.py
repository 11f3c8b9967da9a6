"""Runs one application, and decides whether the broker is to blame for what goes wrong in it."""

import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from math import inf
from typing import TYPE_CHECKING

from kbroker.compat.behaviour.groups import RETRIABLE, coordinate
from kbroker.compat.behaviour.topic_requests import (
    LATEST,
    assert_none,
    describe,
    list_offset,
    make_topic,
)
from kbroker.compat.guard import Unsafe
from kbroker.compat.kit.waiting import WaitTimeout
from kbroker.compat.leftovers import FAILURES
from kbroker.compat.login import LoginFailed
from kbroker.compat.marks import Invariant
from kbroker.compat.placing import GROUP
from kbroker.compat.reports.circumstances import DENIALS, error_codes
from kbroker.compat.reports.results import Difference, Obstacle
from kbroker.compat.served import NotServed
from kbroker.compat.tree import tree_of
from kbroker.storage.errors import StorageError
from kbroker.wire.api_keys import API_TABLE, ApiKey

from .clients import Client, Connection, Shared, Stopped
from .consumers import Consumer
from .ledger import Broken, Ledger
from .members import ClassicMember, ConsumerGroupMember
from .producers import Producer
from .settings import Setting, value_of

if TYPE_CHECKING:
    from concurrent.futures import Future

    from .conditions import Conditions
    from .ledger import Partition
    from .settings import Settings

LOOK_INTERVAL_S = 1.0
SEARCHES = 3  # by timestamp, in each partition
VAIN_FETCHES = 6  # after which a partition's turn has come, so that a stall is not the consumer's
AFTERMATH_S = 10  # for which lateness can explain a failure
# The helpers assert that there is no error, and take a response's first entry for granted.
CLIENT_FAILURES = (*FAILURES, Broken, AssertionError, IndexError, StorageError, Unsafe, LoginFailed)
EXPULSIONS = {
    *("UNKNOWN_MEMBER_ID", "ILLEGAL_GENERATION", "FENCED_INSTANCE_ID"),
    *("FENCED_MEMBER_EPOCH", "STALE_MEMBER_EPOCH"),
}
# A correct broker may respond with these, because of its limits or the state of its cluster.
LEGITIMATE = {
    *DENIALS,
    *(code.name for code in RETRIABLE),
    *("REQUEST_TIMED_OUT", "NOT_LEADER_OR_FOLLOWER", "LEADER_NOT_AVAILABLE", "KAFKA_STORAGE_ERROR"),
    *("NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS_AFTER_APPEND", "THROTTLING_QUOTA_EXCEEDED"),
    *("MESSAGE_TOO_LARGE", "RECORD_LIST_TOO_LARGE", "INVALID_TIMESTAMP", "POLICY_VIOLATION"),
    *("INVALID_SESSION_TIMEOUT", "GROUP_MAX_SIZE_REACHED", "OFFSET_METADATA_TOO_LARGE"),
}
# No delay can make a correct broker break these.
TIMELESS = (Invariant.UNCHANGED, Invariant.ONCE, Invariant.ISOLATED, Invariant.OFFSETS)


@dataclass(frozen=True, kw_only=True)
class Failure:
    """Why an application has ended early. Without an `invariant`, the broker is not to blame."""

    detail: str
    invariant: Invariant | None = None
    at: float = 0  # when it began
    is_timeout: bool = False
    is_of_slowness: bool = False
    is_excused: bool = False  # whether it would break an invariant, if there were no other cause
    exchange: Difference = Difference(step="")  # noqa: RUF009 (it is frozen)

    @property
    def kind(self) -> str:
        """Name the failure in words that are the same in every run."""
        assert self.invariant is not None
        return " ".join([self.invariant.name, self.exchange.api, *self.exchange.codes[1:]]).strip()


def run_application(conditions: Conditions, settings: Settings, seed: str) -> Failure | None:
    """Run an application until all its records are read, or until its first failure."""
    ledger = Ledger(is_read_committed=Setting.READ_COMMITTED in settings)
    return Application(Shared(conditions, settings, seed, ledger), 0).result()


class Application(Client):
    """Creates the topics, starts the clients, and watches them on a connection of its own."""

    def __init__(self, shared: Shared, number: int) -> None:
        super().__init__(shared, number)
        self._failures: list[Failure] = []
        self._producers: list[Producer] = []
        self._consumers: list[Consumer] = []
        self._producing: list[Future[None]] = []

    def result(self) -> Failure | None:
        try:
            if failure := self._prepared():
                return failure
            with ThreadPoolExecutor(len(self._producers) + len(self._consumers)) as pool:
                self._producing = [pool.submit(self._attempt, one) for one in self._producers]
                consuming = [pool.submit(self._attempt, one) for one in self._consumers]
                try:
                    self._attempt(self)
                finally:
                    self.shared.stopped.set()
            for one in (*self._producing, *consuming):
                one.result()  # which raises an error of the suite itself
        finally:
            for client in (self, *self._producers, *self._consumers):
                client.close()
        # The first failure may have caused the others.
        first = min(self._failures, key=lambda one: one.at, default=None)
        return first and self._excused(first)

    def connect(self) -> None:
        self.raw = Connection(self.shared)  # with the newest versions, which tell the topics' ids

    def prepare(self) -> None:
        super().prepare()
        shared, conditions = self.shared, self.shared.conditions
        for partitions in (2, 2) if Setting.TWO_TOPICS in self.settings else (3,):
            name = conditions.new_name()
            make_topic(self.raw, name, partitions, **conditions.topic_configs)
            shared.topics[name] = describe(self.raw, name)
        protocol = value_of(self.settings, "group")
        if protocol or value_of(self.settings, "commits"):
            shared.group = conditions.new_name(GROUP)
            coordinate(self.raw, shared.group)
        producers = 2 if value_of(self.settings, "second-producer") else 1
        self._producers = [Producer(shared, number) for number in range(producers)]
        kind = {"": Consumer, "classic": ClassicMember, "consumer": ConsumerGroupMember}[protocol]
        consumers = (3 if value_of(self.settings, "members") else 2) if protocol else 1
        self._consumers = [kind(shared, number) for number in range(consumers)]

    def run(self) -> None:
        while not all(one.done() for one in self._producing):
            self._look()
        self.shared.sleep(0)  # a producer that has failed leaves records in doubt
        self.shared.produced.set()
        if self._await_consumers():
            for partition in self.shared.partitions:
                self._check_offsets(partition)
        if any(2 * one.bursts_done < one.bursts for one in self._producers):
            self._too_slow("a producer sent less than half of its requests in time")

    def _prepared(self) -> Failure | None:
        client: Client = self
        try:
            self.prepare()
            for client in (*self._producers, *self._consumers):
                client.prepare()
        except CLIENT_FAILURES as error:
            return Failure(detail=f"a preparation failed: {_failure(client, error).detail}")
        return None

    def _attempt(self, client: Client) -> None:
        try:
            client.run()
        except Stopped:
            return
        except CLIENT_FAILURES as error:
            self._failures.append(_failure(client, error))
            self.shared.stopped.set()

    def _look(self) -> None:
        """Refresh the metadata as clients do. This also shows whether the broker has paused."""
        self.shared.sleep(LOOK_INTERVAL_S)
        self.step_began = time.monotonic()
        name, known = self.random.choice(list(self.shared.topics.items()))
        found = describe(self.raw, name)
        assert_none(found.error_code)
        for one in found.partitions:
            assert_none(one.error_code)
        if (found.topic_id, len(found.partitions)) != (known.topic_id, len(known.partitions)):
            raise Broken(Invariant.RESPONSES, f"the id or the partitions of {name} have changed")

    def _await_consumers(self) -> bool:
        """Return whether all records are read in time. Raises Broken if a partition stalls."""
        patience_s = self.shared.conditions.patience_s
        deadline = time.monotonic() + 2 * patience_s
        # The time and the number of fetches at which a partition's advances were first seen.
        since: dict[tuple[Partition, int], tuple[float, int]] = {}
        while unread := self.ledger.unread():
            for partition, first in {one.partition: one for one in unread[::-1]}.items():
                now, fetches = time.monotonic(), self.ledger.fetches[partition]
                key = partition, self.ledger.advances[partition]
                at, earlier = since.setdefault(key, (now, fetches))
                is_abandoned = fetches == earlier and not self.ledger.is_owned(partition)
                if now - at > patience_s and (is_abandoned or fetches - earlier >= VAIN_FETCHES):
                    stall = self.ledger.stall(first, patience_s)
                    self._failures.append(replace(_failure(self, stall), at=at, is_timeout=True))
                    return False
            if time.monotonic() > deadline:
                self._too_slow(f"the consumers were still reading after {2 * patience_s:g} s")
                return False
            self._look()
        return True

    def _check_offsets(self, partition: Partition) -> None:
        """Compare what ListOffsets says with the log, if that has no markers."""
        log = self.ledger.log(partition)
        if Setting.TRANSACTIONAL in self.settings or not self.raw.has(ApiKey.LIST_OFFSETS, 1):
            return
        expected = {LATEST: (log[-1].offset or 0) + 1} if log else {}
        searches = SEARCHES if log and self.ledger.has_create_times else 0
        for one in self.random.choices(log, k=searches):
            stamp = one.record.timestamp
            expected[stamp] = next(w.offset or 0 for w in log if w.record.timestamp >= stamp)
        for stamp, offset in expected.items():
            found = list_offset(self.raw, partition.topic, stamp, partition=partition.number)
            assert_none(found.error_code)
            if found.offset != offset:
                what = "the latest offset" if stamp == LATEST else f"the offset for time {stamp}"
                detail = f"{what} of {partition} is {found.offset}, not {offset}"
                raise Broken(Invariant.OFFSETS, detail)

    def _too_slow(self, why: str) -> None:
        detail = f"{Obstacle.TOO_SLOW}: {why}"
        self._failures.append(Failure(detail=detail, at=time.monotonic(), is_of_slowness=True))

    def _excused(self, failure: Failure) -> Failure:
        """Return a failure without its invariant if lateness, ours or the broker's, explains it."""
        late_at = self.shared.late_at
        if not failure.is_timeout:  # a member that waits in vain is late for that reason
            late_at = max(late_at, self.shared.heartbeat_late_at)
        is_timeless = failure.invariant in TIMELESS and not failure.is_timeout
        if failure.invariant is None or is_timeless or late_at < failure.at - AFTERMATH_S:
            return failure
        why = f"the broker or this machine was late, which can explain that {failure.detail}"
        return Failure(detail=f"{Obstacle.TOO_SLOW}: {why}", is_of_slowness=True, is_excused=True)


def _failure(client: Client, error: BaseException) -> Failure:
    """Describe what a client has raised, by its last request and the response to that."""
    if isinstance(error, Broken):
        return Failure(detail=str(error), invariant=error.invariant, at=time.monotonic())
    exchange = _last_exchange(client)
    api, code = exchange.api or "a new connection", "".join(exchange.codes[1:])
    is_timeout = isinstance(error, TimeoutError | WaitTimeout)
    invariant: Invariant | None
    is_excused = False
    if isinstance(error, NotServed | Unsafe | LoginFailed) or not exchange.api:
        invariant, detail = None, str(error)
    elif isinstance(error, AssertionError) and code:
        invariant = Invariant.MEMBERS if code in EXPULSIONS else Invariant.ACCEPTED
        if is_excused := code in LEGITIMATE:
            invariant = None
        detail = f"{api} {'keeps getting' if is_timeout else 'gets'} {code}"
    elif is_timeout:
        invariant, detail = Invariant.RESPONSES, f"{api} times out"
    elif isinstance(error, OSError):
        if client.raw.is_login_due:  # the SASL session may have ended before a request arrived
            client.shared.note_lateness(-inf)
        count = client.raw.requests
        invariant, detail = Invariant.CONNECTIONS, f"a connection ends at its request {count}"
    else:
        invariant, detail = Invariant.RESPONSES, f"the response to {api} is malformed: {error!r}"
    at = client.step_began if is_timeout else time.monotonic()
    failure = Failure(detail=detail, invariant=invariant, at=at, exchange=exchange)
    return replace(failure, is_timeout=is_timeout, is_excused=is_excused)


def _last_exchange(client: Client) -> Difference:
    if not (latest := hasattr(client, "raw") and client.raw.connector.latest):
        return Difference(step="")
    request, version, response = latest
    actual = "no response" if response is None else tree_of(response, version)
    codes = error_codes(actual) - {"NONE", "OPERATION_NOT_ATTEMPTED"}
    return Difference(
        step="",
        api=API_TABLE[request.API_KEY or 0].name,
        version=version,
        request=tree_of(request, version),
        actual=actual,
        codes=("NONE", min(codes)) if codes else (),
    )
