"""Fits the workload to what a broker advertises, and to the limits that it is configured with."""

from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING

from kbroker.compat.behaviour.groups import coordinate
from kbroker.compat.leftovers import FAILURES
from kbroker.compat.placing import GROUP, first_coordinated
from kbroker.compat.served import TOPIC_IDS_SINCE
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)

from .settings import Setting

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kbroker.compat.brokers import Broker
    from kbroker.compat.command.target import Target

SESSION_MS = 6000  # the shortest that Kafka allows by default
# For each API that something needs, a version that the broker must have reached.
BASICS = {ApiKey.METADATA: 0, ApiKey.CREATE_TOPICS: 0, ApiKey.PRODUCE: 3, ApiKey.FETCH: 4}
OF_COMMITS = {ApiKey.FIND_COORDINATOR: 0, ApiKey.OFFSET_COMMIT: 2, ApiKey.OFFSET_FETCH: 2}
OF_TRANSACTIONS = {ApiKey.FIND_COORDINATOR: 1, ApiKey.INIT_PRODUCER_ID: 0, ApiKey.END_TXN: 0}
NEEDS: Mapping[Setting, Mapping[ApiKey, int]] = {
    Setting.IDEMPOTENT: {ApiKey.INIT_PRODUCER_ID: 0},
    Setting.TRANSACTIONAL: OF_TRANSACTIONS | {ApiKey.ADD_PARTITIONS_TO_TXN: 0},
    Setting.ZSTD: {ApiKey.PRODUCE: 7, ApiKey.FETCH: 10},
    Setting.FETCH_SESSION: {ApiKey.FETCH: 7},
    Setting.RACK: {ApiKey.FETCH: 11},
    Setting.CLASSIC_GROUP: OF_COMMITS
    | {ApiKey.JOIN_GROUP: 1, ApiKey.SYNC_GROUP: 0, ApiKey.HEARTBEAT: 0, ApiKey.LEAVE_GROUP: 0},
    Setting.CONSUMER_GROUP: OF_COMMITS
    | {
        ApiKey.CONSUMER_GROUP_HEARTBEAT: 0,
        ApiKey.METADATA: TOPIC_IDS_SINCE,
        ApiKey.OFFSET_COMMIT: 9,
    },
    Setting.STATIC_MEMBERS: {ApiKey.JOIN_GROUP: 5, ApiKey.SYNC_GROUP: 3, ApiKey.HEARTBEAT: 3},
    Setting.PERIODIC_COMMITS: OF_COMMITS,
    Setting.REBALANCE_COMMITS: OF_COMMITS,
    Setting.TRANSACTIONAL_COMMITS: OF_TRANSACTIONS
    | {ApiKey.ADD_OFFSETS_TO_TXN: 0, ApiKey.TXN_OFFSET_COMMIT: 0, ApiKey.OFFSET_FETCH: 7},
}
# A setting is left out if one of the broker's configs is outside these bounds.
BOUNDS: Mapping[Setting, Mapping[str, tuple[float, float]]] = {
    Setting.TRANSACTIONAL: {"transaction.max.timeout.ms": (60_000, inf)},
    Setting.TRANSACTIONAL_COMMITS: {"transaction.max.timeout.ms": (60_000, inf)},
    Setting.LARGE_RECORDS: {"message.max.bytes": (500_000, inf)},
    Setting.IDLE: {"connections.max.idle.ms": (60_000, inf)},
    Setting.CLASSIC_GROUP: {"group.initial.rebalance.delay.ms": (0, 5000)},
    Setting.SLOW_MEMBER: {
        "group.min.session.timeout.ms": (0, 10_000),
        "connections.max.idle.ms": (60_000, inf),
    },
}
# A topic gets one of these configs if the broker's default is within the bounds.
OVERRIDES: Mapping[str, tuple[float, float, dict[str, str]]] = {
    "log.retention.ms": (0, 600_000, {"retention_ms": "-1"}),
    "log.retention.minutes": (0, 10, {"retention_ms": "-1"}),
    "log.retention.bytes": (0, 64 << 20, {"retention_bytes": "-1"}),
    "min.insync.replicas": (2, inf, {"min_insync_replicas": "1"}),
}


@dataclass(frozen=True, kw_only=True)
class Conditions:
    """The broker under test, and the times of a workload.

    `names` yields unused names with the run's mark, and threads may share it.
    """

    broker: Broker
    target: Target
    names: Iterator[str]
    seconds: float  # for which the producers write
    patience_s: float = 20  # for a partition that does not advance, and for late producers

    def new_name(self, *coordinator_types: int) -> str:
        return first_coordinated(self.broker, self.names, *coordinator_types)

    @property
    def session_ms(self) -> int:
        return max(SESSION_MS, self._number("group.min.session.timeout.ms") or 0)

    @property
    def topic_configs(self) -> dict[str, str]:
        """Return the configs with which a topic takes all records, and keeps them."""
        is_compacted = "compact" in self._config("log.cleanup.policy")
        configs = {"cleanup_policy": "delete"} if is_compacted else {}
        for name, (low, high, override) in OVERRIDES.items():
            if (value := self._number(name)) is not None and low <= value <= high:
                configs |= override
        return configs

    def lacking(self, needs: Mapping[ApiKey, int]) -> list[ApiKey]:
        served = self.target.served
        return [key for key in needs if max(served.get(key, ()), default=-1) < needs[key]]

    def available(self) -> set[Setting]:
        """Return the settings that the broker's versions and configs allow."""
        found = {
            setting
            for setting in Setting
            if not self.lacking(NEEDS.get(setting, {}))
            if all(
                (value := self._number(name)) is None or low <= value <= high
                for name, (low, high) in BOUNDS.get(setting, {}).items()
            )
        }
        if Setting.CONSUMER_GROUP in found and not self._has_consumer_groups():
            found.remove(Setting.CONSUMER_GROUP)
        return found

    def _has_consumer_groups(self) -> bool:
        """Return whether the protocol is turned on. Kafka advertises its API in either case."""
        version = self.target.served[ApiKey.CONSUMER_GROUP_HEARTBEAT].start
        try:
            group = self.new_name(GROUP)
            request = ConsumerGroupHeartbeatRequest(group_id=group, member_id="m", member_epoch=1)
            with self.broker.connect() as raw:
                coordinate(raw, group)
                response = raw.ask(request, version, ConsumerGroupHeartbeatResponse)
        except (*FAILURES, AssertionError):
            return True  # the applications that use it then say what goes wrong
        return response.error_code != ErrorCode.UNSUPPORTED_VERSION

    def _config(self, name: str) -> str:
        return self.target.settings.get(name, (None,))[0] or ""

    def _number(self, name: str) -> int | None:
        value = self._config(name)
        return int(value) if value.isdecimal() else None
