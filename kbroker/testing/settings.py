"""Turns what a test asks for into the settings of its broker."""

import logging
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.config.unknown_keys import without_mistakes
from kbroker.local.cluster.layout import with_default_listener
from kbroker.local.settings import broker_settings, with_test_defaults
from kbroker.local.syncing import UNSYNCED

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.broker.node.settings import BrokerSettings

    from .kafka import NodePlace

# For settings that were written for Apache Kafka, which ignores unknown keys. No broker gets it.
SKIP_UNKNOWN: Final = "kbroker.test.skip.unknown.keys"

log = logging.getLogger("kbroker.testing")


def settings_of(
    topics: Sequence[str], settings: Mapping[str, str], place: NodePlace | None
) -> BrokerSettings:
    """Build the settings of a broker, or of a node at `place`. Raises UserError if invalid."""
    settings = dict(settings)
    if settings.pop(SKIP_UNKNOWN, "") == "true":
        settings, skipped = without_mistakes(settings)
        if skipped:
            log.warning("these settings are no keys of a broker: %s", ", ".join(skipped))
    if place is None:
        keys = with_test_defaults(with_default_listener(settings, 0))
        return broker_settings(keys, None, topics)
    keys = with_test_defaults({**UNSYNCED, **settings, **place.keys})
    node_settings = broker_settings(keys, None, topics, cluster_id=place.cluster_id)
    return replace(node_settings, is_disposable=True)
