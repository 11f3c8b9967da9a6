"""Builds the settings of a local broker from the keys and topics that a user gave."""

import os
from typing import TYPE_CHECKING

from kbroker.broker.node.settings import BrokerSettings
from kbroker.common.inputs import UserError, parse_topic
from kbroker.config import BrokerConfig, ConfigError
from kbroker.config.checks.roles import BROKER, has_one_controller
from kbroker.config.files.listener_texts import without_empty_entries
from kbroker.config.files.providers import resolve
from kbroker.config.parsers.topic_spec import TopicSpec

from .cluster.layout import LISTENER_COPIES, of_release
from .secure import SECURE_DIR
from .syncing import UNSYNCED, has_temporary_logs

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

# Defaults for test runs, also used by `kbroker.testing`.
DEFAULTS = {
    # No wait for group members that will not come.
    "group.initial.rebalance.delay.ms": "0",
    "group.streams.initial.rebalance.delay.ms": "0",
    # Members of a consumer group learn of a new assignment only with their next heartbeat.
    "group.consumer.heartbeat.interval.ms": "100",
    "group.consumer.min.heartbeat.interval.ms": "1",
    "group.consumer.assignment.interval.ms": "0",
    "group.share.heartbeat.interval.ms": "100",
    "group.share.min.heartbeat.interval.ms": "1",
    "group.share.assignment.interval.ms": "0",
    "group.streams.heartbeat.interval.ms": "100",
    "group.streams.min.heartbeat.interval.ms": "1",
    "group.streams.assignment.interval.ms": "0",
    # Kafka Streams waits two heartbeat intervals for a missing source topic, so it gets Kafka's.
    "kbroker.streams.missing.topics.interval.ms": "5000",
    # Accept future timestamps: a test may have set its clock ahead.
    "log.message.timestamp.after.max.ms": str(2**63 - 1),
}
# Before a key, this marks a default that a test library adds to the user's settings.
LIBRARY_DEFAULT = "kbroker.test.default."


def is_strict(settings: Mapping[str, str]) -> bool:
    """Return what `BrokerConfig.is_strict` will be for these settings."""
    if "kbroker.strict" in settings:
        return settings["kbroker.strict"].strip().lower() == "true"
    return bool(settings.get("kbroker.chaos"))


def with_test_defaults(settings: Mapping[str, str]) -> dict[str, str]:
    """Return the user's settings over DEFAULTS.

    A key whose minimum the user sets keeps Kafka's default, because ours could be below it.
    So does the limit on timestamps, if the broker is to be strict. Keys that the release lacks
    are left out.
    """
    bounded = {key.replace(".min.", ".") for key in settings}
    if is_strict(settings):
        bounded.add("log.message.timestamp.after.max.ms")
    defaults = {key: value for key, value in DEFAULTS.items() if key not in bounded}
    given = {key: text for key, text in settings.items() if not key.startswith(LIBRARY_DEFAULT)}
    for key in sorted(settings.keys() - given.keys()):
        defaults[key.removeprefix(LIBRARY_DEFAULT)] = settings[key]
    return of_release(defaults, settings) | given


def broker_settings(
    settings: Mapping[str, str],
    data_dir: str | None,
    topics: Iterable[str],
    *,
    cluster_id: str | None = None,
    release: str | None = None,
) -> BrokerSettings:
    """Build the settings, with `release` from --as. Raises UserError if one is invalid."""
    own = {} if release is None else {"kbroker.release": release}
    try:
        keys = without_empty_entries({**resolve(settings, os.environ), **own})
        if "zookeeper.connect" in keys:
            from kbroker.local.variables.zookeeper import without_zookeeper

            keys = without_zookeeper(keys)
        if SECURE_DIR in keys:
            from .secure.keys import secure_keys

            keys = secure_keys(keys)
        if LISTENER_COPIES in keys:
            from .listener_copies import with_listener_copies

            keys = with_listener_copies(keys)
        if has_temporary_logs(keys, data_dir):
            keys = UNSYNCED | keys
        config = BrokerConfig(keys)
    except ConfigError as error:
        raise UserError(str(error)) from error
    specs = tuple(TopicSpec(*parse_topic(text)) for text in topics)
    return BrokerSettings(
        config=config,
        data_dir=data_dir,
        cluster_id=cluster_id,
        topics=specs,
        is_secure=SECURE_DIR in settings,
    )


def safe_minimum(settings: BrokerSettings) -> int | None:
    """Return the min.insync.replicas for a new cluster that keeps its data and names none.

    With Kafka's 1, a leader that is left alone acknowledges records that only its disk has. An
    older cluster stays as it is, since its producers may rely on writing to a single replica.
    """
    config, names = settings.config, settings.config.set_names
    if "min.insync.replicas" in names or has_temporary_logs(names, settings.data_dir):
        return None
    is_alone = has_one_controller(config) and BROKER in config.process_roles
    return None if is_alone and config.default_replication_factor == 1 else 2
