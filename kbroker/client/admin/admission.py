"""Changes the configs with which a topic would refuse, change or soon delete transferred records.

The retention stays raised: the oldest record then lives as long as a new one would. The other
configs get their values back once the records are written.
"""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import BrokerError, ClientError
from kbroker.common.clock import SystemClock
from kbroker.storage.record.batch import INT64_MAX
from kbroker.wire.codes import ConfigOperation, ConfigSource, ResourceType
from kbroker.wire.errors import ErrorCode

from .configs import Change, Resource, alter_configs, describe_configs
from .retention import expires_soon

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.client.cluster import Cluster
    from kbroker.client.records.needs import Needs

POLL_S: Final = 0.05
PATIENCE_S: Final = 30.0
_MESSAGE_BYTES: Final = "max.message.bytes"
_RETENTION_KEYS: Final = ("retention.ms", "retention.bytes")
# Kafka's defaults are assumed if this user may not describe the topic's configs.
_DEFAULTS: Final = {"retention.ms": str(7 * 86_400_000), _MESSAGE_BYTES: "1048588"}


class Admission:
    """The configs of one topic during a transfer. Its methods raise ClientError."""

    def __init__(
        self, cluster: Cluster, topic: str, warn: Callable[[str], None], *, may_expire: bool
    ) -> None:
        self._cluster = cluster
        self._topic = topic
        self._resource = Resource(ResourceType.TOPIC, topic)
        self._warn = warn
        self._may_expire = may_expire
        self._original = _DEFAULTS
        self._own: set[str] = set()  # the keys that the topic itself sets
        self._changed: dict[str, str] = {}

    @property
    def batch_bytes_max(self) -> int:
        return int(self._original.get(_MESSAGE_BYTES, _DEFAULTS[_MESSAGE_BYTES]))

    async def start(self, configs: Mapping[str, str]) -> None:
        """Read the topic's configs, and give it those of `configs` that it does not set itself."""
        try:
            described = (await describe_configs(self._cluster, [self._resource]))[self._resource]
        except BrokerError as error:
            if error.code is not ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                raise
            self._original = _DEFAULTS | dict(configs)
            return
        self._original = {each.name: each.value for each in described if each.value is not None}
        self._own = {e.name for e in described if e.source is ConfigSource.DYNAMIC_TOPIC_CONFIG}
        lacking = {
            name: value
            for name, value in configs.items()
            if name not in self._own and self._original.get(name, value) != value
        }
        if lacking:
            await self._set(lacking)
            self._original |= lacking
            self._own |= lacking.keys()

    def changes(self, needs: Needs) -> dict[str, str]:
        """Return the configs to set before records with these needs are written."""
        configs, now_ms = self._original | self._changed, SystemClock().wall_ms()
        age_ms = -INT64_MAX if needs.oldest_ms is None else now_ms - needs.oldest_ms
        ahead_ms = -INT64_MAX if needs.newest_ms is None else needs.newest_ms - now_ms
        policy = configs.get("cleanup.policy", "delete")
        if needs.keyless_number and "compact" in policy:
            raise ClientError(
                f"Topic {self._topic!r} is compacted, and takes no record without a key. Create "
                "it beforehand with cleanup.policy=delete."
            )
        changes = {}
        if needs.newest_ms is not None and configs.get("message.timestamp.type") == "LogAppendTime":
            changes["message.timestamp.type"] = "CreateTime"
        distances = {"before": age_ms, "after": ahead_ms, "difference": max(age_ms, ahead_ms)}
        for side, distance_ms in distances.items():
            name = f"message.timestamp.{side}.max.ms"
            limit_ms = int(configs.get(name, INT64_MAX))
            if limit_ms < INT64_MAX and expires_soon(distance_ms, limit_ms):
                changes[name] = str(INT64_MAX)
        if needs.largest_bytes > int(configs.get(_MESSAGE_BYTES, INT64_MAX)):
            changes[_MESSAGE_BYTES] = str(2 * needs.largest_bytes)
        if self._may_expire or "delete" not in policy:
            return changes
        if (retention_ms := int(self._original.get("retention.ms", -1))) >= 0:
            added_ms = int(configs["retention.ms"]) - retention_ms
            if age_ms > 0 and expires_soon(age_ms - added_ms, retention_ms):
                changes["retention.ms"] = str(retention_ms + age_ms)
        if 0 <= int(configs.get("retention.bytes", -1)) < needs.size_bytes:
            changes["retention.bytes"] = str(2 * needs.size_bytes)
        return changes

    async def admit(self, needs: Needs) -> None:
        """Prepare the topic for all records so far, which have these needs."""
        if not (changes := self.changes(needs)):
            return
        is_first = [name for name in changes if name not in self._changed]
        self._changed |= changes
        try:
            await self._set(changes)
        except BrokerError as error:
            self._changed = {n: v for n, v in self._changed.items() if n not in is_first}
            raise ClientError(f"{self.shortfall(changes)} {error}") from error
        for name in (each for each in is_first if each in _RETENTION_KEYS):
            self._warn(f"The {name} of {self._topic!r} is raised, so that its records stay.")

    def shortfall(self, changes: Mapping[str, str]) -> str:
        """Say which configs the user must set."""
        listed = ", ".join(f"{name}={value}" for name, value in changes.items())
        text = f"To keep the records as they are, topic {self._topic!r} needs {listed}."
        may_waive = changes.keys() <= set(_RETENTION_KEYS)
        return f"{text} To let them be deleted, add --allow-expired." if may_waive else text

    async def finish(self) -> None:
        """Give back the configs that only writing needed."""
        changes = [
            Change(ConfigOperation.SET, name, self._original[name])
            if name in self._own
            else Change(ConfigOperation.DELETE, name, None)
            for name in self._changed
            if name not in _RETENTION_KEYS
        ]
        if changes:
            await alter_configs(self._cluster, self._resource, changes, validate_only=False)

    async def _set(self, configs: Mapping[str, str]) -> None:
        """Set configs, and wait until each leader has them."""
        cluster, resource = self._cluster, self._resource
        changes = [Change(ConfigOperation.SET, name, value) for name, value in configs.items()]
        await alter_configs(cluster, resource, changes, validate_only=False)
        deadline = trio.current_time() + PATIENCE_S
        for leader in {each.leader for each in (await cluster.topic(self._topic)).partitions}:
            while True:
                described = (await describe_configs(cluster, [resource], node_id=leader))[resource]
                own = {
                    each.name
                    for each in described
                    if each.source is ConfigSource.DYNAMIC_TOPIC_CONFIG
                    # A broker may spell a new key's value in its own way.
                    and (each.name not in self._changed or each.value == self._changed[each.name])
                }
                if configs.keys() <= own:
                    break
                if trio.current_time() >= deadline:
                    raise ClientError(f"Broker {leader} lacks the new configs of {self._topic!r}.")
                await trio.sleep(POLL_S)
