"""Build requests from field names or configs, and find the error codes of any response."""

from kbroker.wire.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from kbroker.wire.schema import fields_of


def filled(struct, version, usual, given):
    """Build a message with one element in each array of structs, and values by field name."""
    made = struct()
    for field in fields_of(struct):
        if version not in field.versions:
            continue
        if field.name in given:
            setattr(made, field.name, given[field.name])
        elif field.is_array and not isinstance(field.element, str):
            setattr(made, field.name, [filled(field.element, version, usual, given)])
        elif field.name in usual:
            setattr(made, field.name, usual[field.name])
    return made


def error_codes(value):
    """Return the error codes at all levels of a response."""
    if isinstance(value, list):
        return {code for each in value for code in error_codes(each)}
    codes = set()
    for name in getattr(value, "__slots__", ()):
        if name in ("error_code", "partition_error_code", "acknowledge_error_code"):
            codes.add(getattr(value, name))
        codes |= error_codes(getattr(value, name))
    return codes


def set_configs(resource_type, name, values, **fields):
    """Build an IncrementalAlterConfigs request that sets each key of `values`."""
    configs = [AlterableConfig(name=k, value=v) for k, v in values.items()]
    resource = AlterConfigsResource(
        resource_type=resource_type, resource_name=name, configs=configs
    )
    return IncrementalAlterConfigsRequest(resources=[resource], **fields)
