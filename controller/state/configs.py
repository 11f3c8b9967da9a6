"""Decides IncrementalAlterConfigs and AlterConfigs.

The first changes single values of a resource, and the second replaces them all. The broker that
receives the request makes the checks that only it can: its own id, values and loggers.

Source: ConfigurationControlManager, ControllerConfigurationValidator,
QuorumController.ConfigResourceExistenceChecker.
"""

from collections import Counter
from typing import TYPE_CHECKING, Final

from kbroker.common.containment import refusal
from kbroker.controller.bootstrap import MIN_INSYNC_REPLICAS
from kbroker.controller.features import CORDONED_DIRECTORIES_SINCE
from kbroker.controller.topic_names import invalid_topic_name
from kbroker.wire.codes import ConfigOperation, ResourceType
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages import alter_configs
from kbroker.wire.messages.incremental_alter_configs import (
    AlterConfigsResourceResponse,
    IncrementalAlterConfigsResponse,
)
from kbroker.wire.records.clear_elr_record import ClearElrRecord
from kbroker.wire.records.config_record import ConfigRecord

from .assignments import RECORDS_A_REQUEST_MAX, TOO_MANY_RECORDS
from .result import Result

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from kbroker.controller.channel import Caller
    from kbroker.controller.context import DecisionContext
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.turns.steps import Steps
    from kbroker.wire.message import Message
    from kbroker.wire.messages.incremental_alter_configs import (
        AlterableConfig,
        AlterConfigsResource,
        IncrementalAlterConfigsRequest,
    )

    from .config_schema import ConfigSchema

    Resource = AlterConfigsResource | alter_configs.AlterConfigsResource

CORDONED_LOG_DIRS: Final = "cordoned.log.dirs"
VALUE_LENGTH_MAX: Final = 32_767

# Kafka's controller knows the types of these resources' keys only.
_WITH_LISTS: Final = (ResourceType.TOPIC, ResourceType.BROKER)


def decide_incremental_alter_configs(
    context: DecisionContext, request: IncrementalAlterConfigsRequest
) -> Steps[Result[IncrementalAlterConfigsResponse]]:
    """Change each resource's configs atomically, and independently of other resources."""
    records, errors = yield from _decide(request.resources, lambda each: _alter(context, each))
    response = IncrementalAlterConfigsResponse(
        responses=[
            AlterConfigsResourceResponse(
                error_code=code,
                error_message=message,
                resource_type=resource.resource_type,
                resource_name=resource.resource_name,
            )
            for resource, (code, message) in zip(request.resources, errors, strict=True)
        ]
    )
    return Result(() if request.validate_only else records, response)


def decide_alter_configs(
    context: DecisionContext, request: alter_configs.AlterConfigsRequest
) -> Steps[Result[alter_configs.AlterConfigsResponse]]:
    """Replace all configs of each resource atomically, and independently of the others."""
    records, errors = yield from _decide(request.resources, lambda each: _replace(context, each))
    response = alter_configs.AlterConfigsResponse(
        responses=[
            alter_configs.AlterConfigsResourceResponse(
                error_code=code,
                error_message=message,
                resource_type=resource.resource_type,
                resource_name=resource.resource_name,
            )
            for resource, (code, message) in zip(request.resources, errors, strict=True)
        ]
    )
    return Result(() if request.validate_only else records, response)


def _decide[ResourceT: (AlterConfigsResource, alter_configs.AlterConfigsResource)](
    resources: Sequence[ResourceT], change: Callable[[ResourceT], list[Message]]
) -> Steps[tuple[tuple[Message, ...], list[tuple[ErrorCode, str | None]]]]:
    """Return the records of all valid changes, and an error code and message per resource."""
    mentions = count_mentions(resources)
    records: list[Message] = []
    errors: list[tuple[ErrorCode, str | None]] = []
    for resource in resources:
        yield 1 + len(resource.configs)
        code, message = ErrorCode.NONE, None
        try:
            check_mentions(resource, mentions)
            made = change(resource)
            if len(records) + len(made) > RECORDS_A_REQUEST_MAX:
                raise RequestError(ErrorCode.POLICY_VIOLATION, TOO_MANY_RECORDS)
            records += made
        except Exception as error:
            why = refusal(error, f"the configuration of {resource.resource_name!r}")
            code, message = why.code, why.message
        errors.append((code, message))
    return tuple(records), errors


def _alter(context: DecisionContext, resource: AlterConfigsResource) -> list[Message]:
    """Return the records that change one resource. Raises RequestError if a change is invalid."""
    image, schema = context.image, context.schema
    resource_type, name = resource.resource_type, resource.resource_name
    check_changes(resource.configs)
    _check_resource(resource_type, name, schema)
    current = image.configs.get((resource_type, name), {})
    values = altered(current, resource, schema)
    records = [
        ConfigRecord(
            resource_type=resource_type, resource_name=name, name=key, value=values.get(key)
        )
        for key in (config.name for config in resource.configs)
        # A broker's values are written even if unchanged: it makes the broker load them again.
        if values.get(key) != current.get(key) or resource_type == ResourceType.BROKER
    ]
    problem = schema.check_at_controller(resource_type, name, values)
    if problem is not None:
        raise RequestError(*problem)
    _check_existence(image, resource_type, name)
    changed = {record.name: record.value for record in records}
    _check_levels(image, resource_type, name, changed)
    _check_cordoning(context.caller, resource_type, current, changed)
    if MIN_INSYNC_REPLICAS in changed and image.elr_enabled:
        return [*records, _clear_elr(resource_type, name)]
    return list(records)


def _replace(
    context: DecisionContext, resource: alter_configs.AlterConfigsResource
) -> list[Message]:
    """Return the records that replace a resource's configs.

    Raises RequestError if the new configs are invalid.
    """
    image, schema = context.image, context.schema
    resource_type, name = resource.resource_type, resource.resource_name
    check_values(resource.configs)
    _check_resource(resource_type, name, schema)
    values = {each.name: each.value for each in resource.configs if each.value is not None}
    problem = schema.check_at_controller(resource_type, name, values)
    if problem is not None:
        raise RequestError(*problem)
    _check_existence(image, resource_type, name)
    current = image.configs.get((resource_type, name), {})
    changes: dict[str, str | None] = {
        key: value
        for key, value in values.items()
        if value != current.get(key) or resource_type == ResourceType.BROKER
    }
    changes.update((key, None) for key in current if key not in values)
    records: list[Message] = [
        ConfigRecord(resource_type=resource_type, resource_name=name, name=key, value=value)
        for key, value in changes.items()
    ]
    _check_levels(image, resource_type, name, changes)
    _check_cordoning(context.caller, resource_type, current, changes)
    if MIN_INSYNC_REPLICAS in changes and image.elr_enabled:
        records.append(_clear_elr(resource_type, name))
    return records


def _clear_elr(resource_type: int, name: str) -> ClearElrRecord:
    """Build the record that clears ELRs computed under the old min.insync.replicas."""
    return ClearElrRecord(topic_name=name if resource_type == ResourceType.TOPIC else "")


def _check_resource(resource_type: int, name: str, schema: ConfigSchema) -> None:
    if not schema.has_resource(resource_type):
        raise RequestError(ErrorCode.INVALID_REQUEST, f"Unknown resource type {resource_type}")
    if resource_type == ResourceType.TOPIC:
        if not name:
            raise RequestError(
                ErrorCode.INVALID_REQUEST, "Default topic resources are not allowed."
            )
        problem = invalid_topic_name(name)
        if problem is not None:
            raise RequestError(ErrorCode.INVALID_TOPIC_EXCEPTION, problem)


def count_mentions(resources: Iterable[Resource]) -> Counter[tuple[int, str]]:
    """Count how often a request names each resource."""
    return Counter((each.resource_type, each.resource_name) for each in resources)


def check_mentions(resource: Resource, mentions: Mapping[tuple[int, str], int]) -> None:
    """Raise RequestError if the request names the resource more than once."""
    if mentions[resource.resource_type, resource.resource_name] > 1:
        raise RequestError(ErrorCode.INVALID_REQUEST, "Each resource must appear at most once.")


def check_changes(configs: Sequence[AlterableConfig]) -> None:
    """Raise RequestError if a key is repeated, or lacks a value and is not being deleted.

    This check comes before all others.
    """
    keys = [config.name for config in configs]
    _check_keys(
        keys,
        [
            config.name
            for config in configs
            if config.value is None and config.config_operation != ConfigOperation.DELETE
        ],
    )


def check_values(configs: Sequence[alter_configs.AlterableConfig]) -> None:
    """Raise RequestError if a key is repeated or has no value."""
    keys = [config.name for config in configs]
    _check_keys(keys, [config.name for config in configs if config.value is None])


def _check_keys(keys: list[str], without_value: list[str]) -> None:
    """Raise RequestError if `keys` has duplicates or `without_value` is not empty."""
    if len(set(keys)) < len(keys):
        raise RequestError(ErrorCode.INVALID_REQUEST, "Error due to duplicate config keys")
    if without_value:
        raise RequestError(
            ErrorCode.INVALID_REQUEST,
            f"Null value not supported for : {', '.join(without_value)}",
        )


def altered(
    current: Mapping[str, str], resource: AlterConfigsResource, schema: ConfigSchema
) -> dict[str, str]:
    """Return a resource's configs after the changes. Raises RequestError if one is invalid.

    Stored values that are ignored are left out, or they would make every other change invalid.
    """
    values = {
        key: value
        for key, value in current.items()
        if not schema.is_ignored(resource.resource_type, key)
    }
    for config in resource.configs:
        new = _new_value(resource.resource_type, config, current.get(config.name), schema)
        if new is None:
            values.pop(config.name, None)
        else:
            values[config.name] = new
    return values


def _new_value(
    resource_type: int, config: AlterableConfig, current: str | None, schema: ConfigSchema
) -> str | None:
    """Return a key's value after the operation, or None if the key is deleted."""
    given = config.value or ""
    match config.config_operation:
        case ConfigOperation.DELETE:
            return None
        case ConfigOperation.SET:
            new = given
        case ConfigOperation.APPEND | ConfigOperation.SUBTRACT as operation:
            if resource_type not in _WITH_LISTS or not schema.is_list(resource_type, config.name):
                raise RequestError(
                    ErrorCode.INVALID_CONFIG,
                    _no_list(resource_type, ConfigOperation(operation), config.name),
                )
            if current is None:
                current = schema.default_text(resource_type, config.name)
            parts = [part for part in (current or "").split(",") if part]
            edit = _appended if operation == ConfigOperation.APPEND else _subtracted
            new = ",".join(edit(parts, given.rstrip(",").split(",")))
        case unknown:
            # Kafka's controller does not handle this case cleanly.
            raise RequestError(ErrorCode.INVALID_REQUEST, f"Unknown operations type {unknown}")
    if len(new.encode()) > VALUE_LENGTH_MAX:
        raise RequestError(
            ErrorCode.INVALID_CONFIG,
            "The configuration value cannot be added because it exceeds the maximum value size of "
            f"{VALUE_LENGTH_MAX} bytes.",
        )
    return new


def _appended(parts: list[str], given: list[str]) -> list[str]:
    present = set(parts)
    return parts + [part for part in dict.fromkeys(given) if part not in present]


def _subtracted(parts: list[str], given: list[str]) -> list[str]:
    """Remove the first occurrence of a part for each time that it is given."""
    left = Counter(given)
    kept = []
    for part in parts:
        left[part] -= 1
        if left[part] < 0:
            kept.append(part)
    return kept


def _no_list(resource_type: int, operation: ConfigOperation, key: str) -> str:
    if resource_type == ResourceType.BROKER:
        return f"Config value {operation.name.lower()} is not allowed for config key: {key}"
    return f"Can't {operation.name} to key {key} because its type is not LIST."


def _check_levels(
    image: MetadataImage, resource_type: int, name: str, changes: Mapping[str, str | None]
) -> None:
    """Raise RequestError if the cluster's feature levels forbid one of the changes."""
    if resource_type != ResourceType.BROKER:
        return
    if MIN_INSYNC_REPLICAS in changes and image.elr_enabled:
        _check_min_isr(name, changes[MIN_INSYNC_REPLICAS])
    if CORDONED_LOG_DIRS in changes and image.metadata_version < CORDONED_DIRECTORIES_SINCE:
        raise RequestError(
            ErrorCode.INVALID_CONFIG,
            "The cordoned.log.dirs configuration value cannot be set because it requires "
            "metadata.version >= 4.3-IV0",
        )


def _check_cordoning(
    caller: Caller | None,
    resource_type: int,
    current: Mapping[str, str],
    changes: Mapping[str, str | None],
) -> None:
    """Raise RequestError if a directory is to be cordoned without its broker's check."""
    if resource_type != ResourceType.BROKER or caller is None or caller.is_forwarded:
        return
    if _entries(changes.get(CORDONED_LOG_DIRS)) - _entries(current.get(CORDONED_LOG_DIRS)):
        raise RequestError(
            ErrorCode.INVALID_CONFIG,
            "When updating cordoned.log.dirs via controllers,  the new value must be a subset of "
            "the current configuration value.",
        )


def _entries(text: str | None) -> set[str]:
    return {each.strip() for each in text.split(",")} if text and text.strip() else set()


def _check_min_isr(name: str, value: str | None) -> None:
    if name:
        raise RequestError(
            ErrorCode.INVALID_CONFIG,
            "Broker-level min.insync.replicas cannot be altered while ELR is enabled.",
        )
    if value is None:
        raise RequestError(
            ErrorCode.INVALID_CONFIG,
            "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.",
        )


def _check_existence(image: MetadataImage, resource_type: int, name: str) -> None:
    if resource_type == ResourceType.TOPIC and name not in image.topics:
        raise RequestError(
            ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"The topic '{name}' does not exist."
        )
    if resource_type == ResourceType.BROKER and name:
        node_id = int(name)  # validated by the schema
        if node_id not in image.brokers and node_id not in image.controllers:
            raise RequestError(
                ErrorCode.BROKER_ID_NOT_REGISTERED, f"No node with id {node_id} found."
            )
