"""Stops a start if a stored topic would delete records that the start asks it to keep.

A start changes no stored topic unless it is told to, so this must come before retention and
compaction run. `kbroker.local.cluster.topic_differences` warns of the harmless differences.
"""

import logging
import math
from typing import TYPE_CHECKING, Final

from kbroker.config import ConfigError
from kbroker.config.definition.values import text_of
from kbroker.config.topic import TOPIC_KEYS, TopicConfig
from kbroker.wire.codes import ConfigOperation, ResourceType
from kbroker.wire.errors import ErrorCode, RequestError

from .errors import StartupError

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from kbroker.common.inputs import TopicArgument
    from kbroker.config import BrokerConfig
    from kbroker.config.parsers.topic_spec import TopicSpec
    from kbroker.controller.channel import ControllerChannel
    from kbroker.controller.image.metadata_image import MetadataImage

# The configs that limit what each cleanup policy deletes. A higher value keeps more.
_LIMITS: Final = {
    "retention.ms": "delete",
    "retention.bytes": "delete",
    "min.compaction.lag.ms": "compact",
    "delete.retention.ms": "compact",
}

log = logging.getLogger("kbroker.broker")


def cleanup_configs(topics: Iterable[TopicSpec | TopicArgument]) -> dict[str, dict[str, str]]:
    """Return the configs that decide what each topic deletes. A topic's first entry counts."""
    found: dict[str, dict[str, str]] = {}
    for each in topics:
        named = {k: v for k, v in each.configs.items() if k in _LIMITS or k == "cleanup.policy"}
        found.setdefault(each.name, named)
    return found


async def check_stored_topics(
    wanted: Mapping[str, Mapping[str, str]],
    image: MetadataImage,
    config: BrokerConfig,
    controller: ControllerChannel,
) -> None:
    """Raise StartupError if a topic would delete more than with its `cleanup_configs`.

    With `kbroker.topics.alter`, give it those configs instead.
    """
    changes, sentences = {}, []
    for name, configs in wanted.items():
        if not configs or name not in image.topics:
            continue
        _check_values(name, configs)
        overrides = image.configs.get((ResourceType.TOPIC, name), {})
        stored, new = TopicConfig(overrides, config), TopicConfig({**overrides, **configs}, config)
        if any(_limit(stored, key) < _limit(new, key) for key in _LIMITS):
            changes[name] = {k: v for k, v in configs.items() if stored.value(k) != new.value(k)}
            found = " and ".join(f"{key}={text_of(stored.value(key))}" for key in changes[name])
            asked = " and ".join(f"{key}={text}" for key, text in changes[name].items())
            sentences.append(
                f"topic {name} exists with {found}, which deletes records that {asked} would keep"
            )
    if changes and not config.kbroker_topics_alter:
        raise StartupError(
            f"{'; '.join(sentences)}. To change what is stored, repeat this start with "
            "--set kbroker.topics.alter=true. To accept the deletions, leave that config out."
        )
    for name, configs in changes.items():
        await _alter(controller, name, configs)


def _check_values(name: str, configs: Mapping[str, str]) -> None:
    """Raise StartupError for an invalid value. The controller checks only a new topic's."""
    try:
        for key, text in configs.items():
            TOPIC_KEYS[key].parse(text)
    except ConfigError as error:
        raise StartupError(f"topic {name}: {str(error).rstrip('.')}.") from error


def _limit(config: TopicConfig, key: str) -> float:
    value = config.value(key)
    assert isinstance(value, int)
    return value if value >= 0 and _LIMITS[key] in config.cleanup_policy else math.inf


async def _alter(controller: ControllerChannel, name: str, configs: Mapping[str, str]) -> None:
    from kbroker.wire.messages.incremental_alter_configs import (  # few starts need them
        AlterableConfig,
        AlterConfigsResource,
        IncrementalAlterConfigsRequest,
    )

    resource = AlterConfigsResource(
        resource_type=ResourceType.TOPIC,
        resource_name=name,
        configs=[
            AlterableConfig(name=key, config_operation=ConfigOperation.SET, value=text)
            for key, text in configs.items()
        ],
    )
    try:
        response = await controller.send(IncrementalAlterConfigsRequest(resources=[resource]))
        if (result := response.responses[0]).error_code:
            raise RequestError(ErrorCode(result.error_code), result.error_message)
    except RequestError as error:
        raise StartupError(f"cannot change topic {name}: {error}") from error
    log.info("topic %s now has %s", name, ", ".join(map("=".join, configs.items())))
