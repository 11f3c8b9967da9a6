"""The configuration of a topic: its own values over the broker's defaults; its log settings."""

from functools import cache
from typing import TYPE_CHECKING, cast

from kbroker.config.keys.group import GroupKeys
from kbroker.config.keys.topic import TopicKeys
from kbroker.storage.log_config import LogConfig

from .definition.key import STRING, Key, Keyed, keys_of
from .definition.values import LONG_MAX, Value
from .errors import ConfigError
from .keys import known_keys

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.releases.release import Release

    from .broker import BrokerConfig
    from .definition.values import Value

# Keys of releases before 4.0.
_DIFFERENCE = "message.timestamp.difference.max.ms"
_DOWNCONVERSION = "message.downconversion.enable"
_TIMESTAMP_LIMITS = ("message.timestamp.before.max.ms", "message.timestamp.after.max.ms")


class Overrides(Keyed):
    """Resolves a key from a resource's own value, then broker synonyms, then the default."""

    def __init__(self, overrides: Mapping[str, str], broker: BrokerConfig) -> None:
        self.overrides = overrides
        self.broker = broker

    def resolve[T: Value](self, key: Key[T]) -> T:
        text = self.overrides.get(key.name)
        if text is not None:
            return key.parse(text)
        for synonym in key.synonyms:
            value = self.broker.value(synonym.name)
            if value is None:
                continue
            if synonym.factor != 1:
                assert isinstance(value, int)
                value *= synonym.factor
            return cast("T", value)
        return key.default


class TopicConfig(Overrides, TopicKeys):
    """A topic's typed config values. Rebuilt when they or the broker's change."""

    def resolve[T: Value](self, key: Key[T]) -> T:
        own, text = topic_keys(self.broker.release).get(key.name), self.overrides.get(key.name)
        if own is None:
            return key.default
        value = cast("T", super().resolve(own) if text is None else own.parse_stored(text))
        if key.name == "retention.ms" and isinstance(value, int) and value < 0:
            return cast("T", -1)  # log.retention.hours=-1 is -3600000 ms: all negatives are "never"
        return value

    def shown(self, key: Key[Value]) -> Value:
        """Return the value that a broker describes, which the old broker keys can change."""
        value = self.resolve(key)
        if key.name in self.overrides:
            return value
        if key.name == "message.format.version":
            return key.default  # in KRaft mode, the broker's value is ignored
        if key.name in _TIMESTAMP_LIMITS and value == LONG_MAX and self.has(_DIFFERENCE):
            return self.broker.value(f"log.{_DIFFERENCE}")
        return value

    def is_set[T: Value](self, key: Key[T]) -> bool:
        """Return True if the topic or the broker sets the key, even to its default."""
        return key.name in self.overrides or any(
            self.broker.text(synonym.name) is not None for synonym in key.synonyms
        )

    def has(self, name: str) -> bool:
        """Return True if topics have the key in the broker's release."""
        return name in topic_keys(self.broker.release)

    def value(self, name: str) -> Value:
        """Return the value of one of the release's keys by name."""
        return self.resolve(topic_keys(self.broker.release)[name])


class GroupConfig(Overrides, GroupKeys):
    """The typed values of one group's keys."""

    def resolve[T: Value](self, key: Key[T]) -> T:
        value = super().resolve(key)
        if key.type is STRING and isinstance(value, tuple):
            return cast("T", value[0] if value else None)  # the first of the broker's list
        return value


TOPIC_KEYS = keys_of(TopicConfig)  # of the newest release
GROUP_KEYS = keys_of(GroupConfig)


@cache
def topic_keys(release: Release) -> Mapping[str, Key[Value]]:
    """Return the topic keys that a release has."""
    return known_keys(TOPIC_KEYS, release, "TOPIC")


@cache
def group_keys(release: Release) -> Mapping[str, Key[Value]]:
    """Return the group keys that a release has."""
    return known_keys(GROUP_KEYS, release, "GROUP")


def check_topic(config: TopicConfig) -> None:
    """Raise ConfigError if a topic's values conflict under Kafka's rules."""
    low, high = config.min_compaction_lag_ms, config.max_compaction_lag_ms
    if low > high:
        raise ConfigError(
            f"conflict topic config setting min.compaction.lag.ms ({low}) > "
            f"max.compaction.lag.ms ({high})"
        )


def _segment_ms(topic: TopicConfig) -> int:
    """Return segment.ms, capped at max.compaction.lag.ms for a compacted topic."""
    if "compact" in topic.cleanup_policy:
        return min(topic.segment_ms, topic.max_compaction_lag_ms)
    return topic.segment_ms


def _timestamp_limit(topic: TopicConfig, name: str) -> int:
    """Return a limit on timestamps. Where it has none, an old release uses their difference."""
    limit = topic.shown(TOPIC_KEYS[name])
    if limit == LONG_MAX and topic.has(_DIFFERENCE):
        limit = topic.value(_DIFFERENCE)
    assert isinstance(limit, int)
    return limit


def log_config(topic: TopicConfig) -> LogConfig:
    """Convert a topic's config to the storage layer's LogConfig."""
    internal = topic.internal_segment_bytes
    before_ms, after_ms = (_timestamp_limit(topic, name) for name in _TIMESTAMP_LIMITS)
    syncs = topic.broker.kbroker_log_sync and not topic.is_set(TopicKeys.flush_messages)
    return LogConfig(
        cleanup_policy=frozenset(topic.cleanup_policy),
        compression_type=topic.compression_type,
        compression_gzip_level=topic.compression_gzip_level,
        compression_lz4_level=topic.compression_lz4_level,
        compression_zstd_level=topic.compression_zstd_level,
        delete_retention_ms=topic.delete_retention_ms,
        file_delete_delay_ms=topic.file_delete_delay_ms,
        flush_messages=1 if syncs else topic.flush_messages,
        flush_ms=topic.flush_ms,
        index_interval_bytes=topic.index_interval_bytes,
        max_compaction_lag_ms=topic.max_compaction_lag_ms,
        max_decompressed_batch_bytes=topic.broker.kbroker_max_decompressed_batch_bytes,
        max_decompressed_message_bytes=topic.max_decompressed_message_bytes,
        max_message_bytes=topic.max_message_bytes,
        message_downconversion_enable=not topic.has(_DOWNCONVERSION)
        or bool(topic.value(_DOWNCONVERSION)),
        message_timestamp_type=topic.message_timestamp_type,
        message_timestamp_before_max_ms=before_ms,
        message_timestamp_after_max_ms=after_ms,
        min_cleanable_dirty_ratio=topic.min_cleanable_dirty_ratio,
        min_compaction_lag_ms=topic.min_compaction_lag_ms,
        min_insync_replicas=topic.min_insync_replicas,
        preallocate=topic.preallocate,
        producer_id_expiration_ms=topic.broker.producer_id_expiration_ms,
        retention_bytes=topic.retention_bytes,
        retention_ms=topic.retention_ms,
        segment_bytes=topic.segment_bytes if internal is None else internal,
        segment_index_bytes=topic.segment_index_bytes,
        segment_jitter_ms=topic.segment_jitter_ms,
        segment_ms=_segment_ms(topic),
        syncs_by_default=syncs,
        unclean_leader_election_enable=topic.unclean_leader_election_enable,
    )
