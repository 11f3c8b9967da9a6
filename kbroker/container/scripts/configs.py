"""`kafka-configs`: describes and alters the configs of topics, brokers, groups and client metrics.

Users, clients and IP addresses have quotas and credentials instead: see `quota_configs`.
"""

import re
from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.client.admin.configs import (
    Change,
    Resource,
    alter_configs,
    describe_configs,
    list_config_resources,
)
from kbroker.client.admin.groups import list_groups
from kbroker.client.errors import BrokerError, Unsupported
from kbroker.common.inputs import UserError
from kbroker.common.java_order import hash_map_order, string_hash
from kbroker.config import ConfigError
from kbroker.config.files.properties import load_properties
from kbroker.wire.codes import ConfigOperation, ConfigSource, ResourceType
from kbroker.wire.errors import ErrorCode

from . import quota_configs
from .options import Syntax, integer, parse
from .session import admin_target, with_cluster

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.cluster import Cluster

    from .options import Options

TOPICS_PER_REQUEST = 100
# For each entity type, its resource type and the source of the values that were set on it.
RESOURCES = {
    "topics": (ResourceType.TOPIC, ConfigSource.DYNAMIC_TOPIC_CONFIG),
    "brokers": (ResourceType.BROKER, ConfigSource.DYNAMIC_BROKER_CONFIG),
    "broker-loggers": (ResourceType.BROKER_LOGGER, ConfigSource.DYNAMIC_BROKER_LOGGER_CONFIG),
    "client-metrics": (ResourceType.CLIENT_METRICS, ConfigSource.DYNAMIC_CLIENT_METRICS_CONFIG),
    "groups": (ResourceType.GROUP, ConfigSource.DYNAMIC_GROUP_CONFIG),
}
TYPES = (*RESOURCES, *quota_configs.ENTITY_TYPES)
WITH_DEFAULT = ("brokers", *quota_configs.ENTITY_TYPES)
# Options that give a type and a name at once, such as `--topic orders` and `--user-defaults`.
NAMED = {each if each == "client-metrics" else each[:-1]: each for each in TYPES}
DEFAULTS = {f"{each[:-1]}-defaults": each for each in WITH_DEFAULT}
SYNTAX = Syntax(
    "kafka-configs",
    flags=f"alter describe all entity-default {' '.join(DEFAULTS)}",
    values="bootstrap-server zookeeper command-config entity-type entity-name add-config "
    f"add-config-file delete-config {' '.join(NAMED)}",
)
_OUTSIDE_BRACKETS = r"(?=[^\]]*(?:\[|$))"


def run(words: Sequence[str]) -> int:
    options = parse(SYNTAX, words)
    action = options.one_of("describe", "alter")
    options.exclude("describe", "add-config", "add-config-file", "delete-config")
    entity = _entity(options)
    (kind, name), *_ = entity.items()
    target = admin_target(options)
    if action == "describe":
        if kind in RESOURCES:
            with_cluster(target, lambda cluster: _describe(cluster, kind, name, "all" in options))
        else:
            with_cluster(target, lambda cluster: quota_configs.describe(cluster, entity))
        return 0
    if name is None or None in entity.values():
        raise UserError("An entity name must be specified for every entity type")
    added, deleted = _changes(options)
    if kind in RESOURCES:
        changes = [
            *(Change(ConfigOperation.DELETE, key, None) for key in deleted),
            *(Change(ConfigOperation.SET, key, value) for key, value in added.items()),
        ]
        resource = Resource(RESOURCES[kind][0], name)
        with_cluster(
            target, lambda each: alter_configs(each, resource, changes, validate_only=False)
        )
    else:
        with_cluster(target, lambda cluster: quota_configs.alter(cluster, entity, added, deleted))
    if name:
        print(f"Completed updating config for {kind[:-1]} {name}.")
    else:
        print(f"Completed updating default config for {kind} in the cluster.")
    return 0


def _entity(options: Options) -> dict[str, str | None]:
    """Return the name for each entity type: empty for the default, and None if none is given."""
    types = options.all("entity-type")
    names = [
        value or "" for name, value in options.given if name in ("entity-name", "entity-default")
    ]
    # Of the two types that can be combined, Kafka's tool takes the client first.
    short = sorted(options.among(*NAMED)) + sorted(options.among(*DEFAULTS))
    if short and (types or names):
        raise UserError(
            "--entity-{type,name,default} should not be used in conjunction with specific entity "
            "flags"
        )
    for option in short:
        types.append(NAMED.get(option) or DEFAULTS[option])
        names.append(options.get(option) or "")
    for kind in types:
        if kind not in TYPES:
            raise UserError(f"Invalid entity type {kind}, it must be one of {', '.join(TYPES)}")
    if not types:
        raise UserError("At least one entity type must be specified")
    if len(types) > 1 and sorted(types) != ["clients", "users"]:
        raise UserError("Only 'users' and 'clients' entity types may be specified together")
    if len(names) > len(types):
        raise UserError("More entity names specified than entity types")
    if (names == [""] and types[0] not in WITH_DEFAULT) or (
        not names and types == ["broker-loggers"]
    ):
        raise UserError(f"An entity name must be specified for {types[0]}")
    if types[0].startswith("broker") and any(names):
        integer(names[0], "the broker's id")
    return {**dict.fromkeys(types), **dict(zip(types, names, strict=False))}


def _changes(options: Options) -> tuple[dict[str, str], list[str]]:
    """Return the keys to set, with their values, and the keys to delete."""
    if not options.among("add-config", "add-config-file", "delete-config"):
        raise UserError(
            "At least one of --add-config, --add-config-file, or --delete-config must be "
            "specified with --alter"
        )
    options.exclude("add-config", "add-config-file")
    path, text = options.get("add-config-file"), options.get("add-config")
    try:
        added = {} if path is None else load_properties(path)
    except ConfigError as error:
        raise UserError(str(error)) from error
    for entry in () if text is None else re.split(f",{_OUTSIDE_BRACKETS}", text.rstrip(",")):
        parts = re.split(f"={_OUTSIDE_BRACKETS}", entry)
        if len(parts) != 2:
            raise UserError(
                'Invalid entity config: all configs to be added must be in the format "key=val" '
                'or "key=[val1,val2]" to group values which contain commas.'
            )
        added[parts[0].strip()] = re.sub(r"[\[\]]", "", parts[1]).strip()
    deleted = [key.strip() for keys in options.all("delete-config") for key in keys.split(",")]
    return added, [key for key in deleted if key]


async def _describe(cluster: Cluster, kind: str, name: str | None, is_all: bool) -> None:
    resource_type, own_source = RESOURCES[kind]
    if name is None:
        names = await _names(cluster, kind)
    elif is_all or not name or name in await _names(cluster, kind):
        names = [name]
    else:
        print(f"The {kind[:-1]} '{name}' doesn't exist and doesn't have dynamic config.")
        return
    found = {}
    for index, each in enumerate(names):
        if each:
            print(f"{'All' if is_all else 'Dynamic'} configs for {kind[:-1]} {each} are:")
        else:
            print(f"Default configs for {kind} in the cluster are:")
        source = own_source if each else ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG
        if resource_type is ResourceType.TOPIC and index % TOPICS_PER_REQUEST == 0:
            asked = [Resource(resource_type, n) for n in names[index : index + TOPICS_PER_REQUEST]]
            with suppress(BrokerError):  # it comes again, after the topics before it are printed
                found = await describe_configs(cluster, asked, synonyms=True)
        if (resource := Resource(resource_type, each)) not in found:
            found = await describe_configs(cluster, [resource], synonyms=True)
        for config in found[resource]:
            if is_all or config.source is source:
                synonyms = ", ".join(
                    f"{other.source.name}:{other.name}={_text(other.value)}"
                    for other in config.synonyms
                )
                print(
                    f"  {config.name}={_text(config.value)} "
                    f"sensitive={str(config.is_sensitive).lower()} synonyms={{{synonyms}}}"
                )


async def _names(cluster: Cluster, kind: str) -> list[str]:
    """Return the entities of a type, in the order of Kafka's tool."""
    if kind == "topics":
        await cluster.refresh(None)
        return hash_map_order(list(cluster.topics), string_hash)
    if kind.startswith("broker"):
        return [*map(str, cluster.node_ids), ""]
    if kind == "client-metrics":
        found = await list_config_resources(cluster, [ResourceType.CLIENT_METRICS])
        return [each.name for each in found]
    names = [group.group_id for group in await list_groups(cluster)]
    try:
        names += [each.name for each in await list_config_resources(cluster, [ResourceType.GROUP])]
    except Unsupported:
        pass  # before Kafka 4.1, only groups that exist can be listed
    except BrokerError as error:
        if error.code is not ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
            raise
    return list(dict.fromkeys(names))


def _text(value: str | None) -> str:
    return "null" if value is None else value
