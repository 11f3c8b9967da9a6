"""Rules for the broker keys of Kafka 3.9 that later releases dropped or moved into validators.

Source: KafkaConfig.validateValues, GroupCoordinatorConfig and KafkaMetadataLog of that release.
"""

from typing import TYPE_CHECKING, Final

from kbroker.config.definition.key import INT
from kbroker.config.errors import ConfigError
from kbroker.config.keys.release_3_9 import short_version

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.config.broker_values import BrokerValues
    from kbroker.config.definition.key import Key
    from kbroker.config.definition.values import Value

PROTOCOL_VERSION: Final = "inter.broker.protocol.version"
_ACKS: Final = "offsets.commit.required.acks"


def check_old_keys(config: BrokerValues, newest_keys: Mapping[str, Key[Value]]) -> None:
    """Raise ConfigError for the first rule that the values break."""
    _check_present(config)
    _check_bounds(config, newest_keys)
    if config.value("zookeeper.metadata.migration.enable"):
        raise ConfigError(
            "zookeeper.metadata.migration.enable=true is not supported, because kbroker does not "
            "use ZooKeeper."
        )
    # The settings of a broker that used ZooKeeper are accepted, as with every other release.
    if config.value("zookeeper.connect") is None:
        _check_kraft(config)


def _check_present(config: BrokerValues) -> None:
    """Raise ConfigError if a key that a KRaft node needs is empty."""
    for name in ("process.roles", "listeners", "controller.listener.names"):
        if not config.value(name):
            raise ConfigError(f"{name} must contain at least one value when running KRaft")
    if not (config.log_dir if config.log_dirs is None else config.log_dirs):
        raise ConfigError("At least one log directory must be defined via log.dirs or log.dir.")
    if config.node_id < 0:
        raise ConfigError(
            "Missing configuration `node.id` which is required when `process.roles` is defined "
            "(i.e. when running in KRaft mode)."
        )


def _check_bounds(config: BrokerValues, newest_keys: Mapping[str, Key[Value]]) -> None:
    # Kafka 3.9 takes any number for some keys, and fails later if it is out of range.
    for name in config.set_names:
        key, newer = config.keys.get(name), newest_keys.get(name)
        if key and newer and key.type is INT and key.validator is None and newer.validator:
            newer.validator(name, config.value(name))
    acks, least = config.value(_ACKS), config.value("metadata.log.segment.min.bytes")
    assert isinstance(acks, int)
    assert isinstance(least, int)
    if not -1 <= acks <= config.offsets_topic_replication_factor:
        raise ConfigError(
            f"{_ACKS} must be greater or equal to -1 and less or equal to "
            "offsets.topic.replication.factor"
        )
    if (size := config.metadata_log_segment_bytes) < least:
        raise ConfigError(f"Cannot set metadata.log.segment.bytes below {least}: {size}")


def _check_kraft(config: BrokerValues) -> None:
    if config.value("control.plane.listener.name") is not None:
        raise ConfigError("control.plane.listener.name is not supported in KRaft mode.")
    version = str(config.value(PROTOCOL_VERSION))
    if int(version.partition(".")[0]) < 3 or short_version(version) == "3.0-IV0":
        raise ConfigError(
            f"A non-KRaft version {version} given for {PROTOCOL_VERSION}. The minimum version is "
            "3.0-IV1"
        )
