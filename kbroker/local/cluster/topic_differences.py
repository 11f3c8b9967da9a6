"""Warns if a stored topic differs from the one that a start asks for.

A start changes no stored topic: more partitions move keys, and a config can delete records. Only
what the start names is compared, since clients may have changed the rest on purpose. By now the
broker has refused a topic that would delete more than was asked (`node/stored_topics.py`).
"""

import logging
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from kbroker.common.inputs import address_text
from kbroker.common.text import count_text
from kbroker.config import ConfigError
from kbroker.config.definition.values import text_of
from kbroker.config.topic import TOPIC_KEYS, TopicConfig
from kbroker.system.commands import join
from kbroker.wire.codes import ResourceType

from .layout import dialled_host

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from kbroker.client.cluster import Cluster
    from kbroker.config import BrokerConfig
    from kbroker.config.parsers.topic_spec import TopicSpec
    from kbroker.controller.image.metadata_image import MetadataImage

log = logging.getLogger("kbroker")


class _Stored(NamedTuple):
    partitions: int
    replicas: int
    brokers: int
    configs: Mapping[str, str | None]  # with the defaults


def compare_with_image(
    wanted: Iterable[TopicSpec],
    image: MetadataImage,
    config: BrokerConfig,
    address: tuple[str, int],
) -> None:
    """Warn of each topic that differs in the metadata of a broker in this process."""
    for name, spec in _first_by_name(wanted).items():
        if (topic := image.topics.get(name)) is None:
            continue
        own = TopicConfig(image.configs.get((ResourceType.TOPIC, name), {}), config)
        configs = {key: text_of(own.value(key)) for key in spec.configs if own.has(key)}
        replicas = len(topic.partitions[0].replicas)
        _warn(spec, _Stored(len(topic.partitions), replicas, len(image.brokers), configs), address)


async def compare_with_cluster(
    wanted: Iterable[TopicSpec], cluster: Cluster, address: tuple[str, int]
) -> None:
    """Warn of each topic that differs as a client sees it. Raises ClientError."""
    # Not at the top: a single broker starts without the client.
    from kbroker.client.admin.configs import Resource, describe_configs

    specs = _first_by_name(wanted)
    await cluster.refresh(specs)
    for name, spec in specs.items():
        if (topic := cluster.topics.get(name)) is None:
            continue
        configs = {}
        if spec.configs:
            resource = Resource(ResourceType.TOPIC, name)
            described = await describe_configs(cluster, [resource])
            configs = {each.name: each.value for each in described[resource]}
        replicas, brokers = len(topic.partitions[0].replicas), len(cluster.node_ids)
        _warn(spec, _Stored(len(topic.partitions), replicas, brokers, configs), address)


def _first_by_name(wanted: Iterable[TopicSpec]) -> dict[str, TopicSpec]:
    specs: dict[str, TopicSpec] = {}
    for each in wanted:
        specs.setdefault(each.name, each)
    return specs


def _warn(spec: TopicSpec, stored: _Stored, address: tuple[str, int]) -> None:
    def command(*words: str) -> str:
        bootstrap = address_text(dialled_host(address[0]), address[1])
        return join(["kbroker", *words, "--bootstrap", bootstrap])

    def warn(difference: str, advice: str) -> None:
        log.warning("topic %s exists and is left unchanged: %s. %s", spec.name, difference, advice)

    delete = command("topics", "delete", spec.name)
    recreate = (
        "To apply that, delete the topic with its records, which `kbroker topics describe` counts, "
        f"and start again: {delete}"
    )
    if spec.partitions is not None and spec.partitions != stored.partitions:
        grow = command("topics", "alter", spec.name, "--partitions", str(spec.partitions))
        warn(
            f"it has {count_text(stored.partitions, 'partition')}, not {spec.partitions}",
            f"To apply that: {grow}" if spec.partitions > stored.partitions else recreate,
        )
    # A new topic would not get more replicas than there are brokers either.
    if spec.replicas != stored.replicas and 0 < (spec.replicas or 0) <= stored.brokers:
        warn(f"it has {count_text(stored.replicas, 'replica')}, not {spec.replicas}", recreate)
    for key, text in spec.configs.items():
        if not _is_same(key, text, found := stored.configs.get(key)):
            change = command("configs", "set", "--topic", spec.name, f"{key}={text}")
            warn(f"its {key} is {found or 'not set'}, not {text}", f"To apply that: {change}")


def _is_same(name: str, wanted: str, stored: str | None) -> bool:
    """Compare the values and not their texts, so that 0.50 equals 0.5."""
    if stored is not None and (key := TOPIC_KEYS.get(name)) is not None:
        with suppress(ConfigError):  # the command in the warning will say what is wrong
            return key.parse(wanted) == key.parse(stored)
    return wanted == stored
