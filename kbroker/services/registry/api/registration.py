"""Registers the schema in a request, looks it up, or checks its compatibility."""

from functools import partial
from typing import TYPE_CHECKING

from kbroker.services.registry import contracts
from kbroker.services.registry.budget import TooCostly
from kbroker.services.registry.contracts import VERSION_PROPERTY, property_of
from kbroker.services.registry.errors import Code, InvalidSchema, RegistryError, unsupported
from kbroker.services.registry.formats import incompatibilities, parse
from kbroker.services.registry.formats.parsed import Mode
from kbroker.services.registry.schema import (
    LATEST,
    NUMBER_MAX,
    check_size,
    compact_json,
    schema_from,
)
from kbroker.services.registry.state import Version, context_record
from kbroker.services.registry.subjects import context_of, in_context

from .matching import find_version, sharing_id

if TYPE_CHECKING:
    from kbroker.services.registry.schema import Fields, Schema

    from .call import Call


def register(call: Call) -> Fields:
    state, subject = call.state, call.subject
    wanted_id, wanted_number = _given_number(call, "id"), _given_number(call, "version")
    live, is_import = state.versions(subject), call.mode == "IMPORT"
    given = _given_schema(call, subject, live[-1] if live and not is_import else None)
    schema = _canonical(call, given, subject)
    if call.body.get("id") == 0 and not is_import:
        message = "An id, even 0, needs the mode IMPORT. Leave it out, or send -1."
        call.tolerance.admit(RegistryError(Code.NOT_PERMITTED, message))
    has_layers = any(name.startswith(("default", "override")) for name in call.config)
    # A known schema is neither checked again nor written, so it is found in read-only mode too.
    if not has_layers and (known := _known(call, schema, live)):
        return call.version_fields(known)
    call.check_writable()
    number = max(state.subjects.get(subject, ()), default=0) + 1
    if is_import:
        number = wanted_number or number
    elif wanted_id is not None:
        raise call.mode_error("is not in import mode")
    else:
        schema = _completed(call, schema, live)
        is_numbered = wanted_number is not None or call.body.get("version") == LATEST
        if not is_numbered and (known := _known(call, _unnumbered(schema), live)):
            return call.version_fields(known)
        if is_numbered or property_of(schema.metadata, VERSION_PROPERTY) is not None:
            schema = schema._replace(metadata=contracts.with_version(schema.metadata, number))
        _check_new(call, given)
        if not call.flag("force") and (reasons := _conflicts(call, schema, live)):
            raise RegistryError(
                Code.INCOMPATIBLE,
                "Schema being registered is incompatible with an earlier schema for subject "
                f'"{subject}", details: {"; ".join(reasons)}',
            )
        if wanted_number not in (None, number):
            raise InvalidSchema("Version is not one more than previous version", prefix="")
    return call.version_fields(_add(call, schema, number, wanted_id))


def look_up(call: Call) -> Fields:
    deleted = call.flag("deleted")
    for subject in call.subject_in_each_context():
        if not (versions := call.state.versions(subject, deleted=deleted)):
            continue
        try:
            schema = _canonical(call, _given_schema(call, subject), subject)
        except InvalidSchema:
            if subject == call.subject:
                raise
            continue  # its references are not in this context
        for each in (schema, _completed(call, schema, call.state.versions(subject))):
            if found := find_version(call, each, versions):
                return call.version_fields(found)
    call.state.existing_versions(call.subject, deleted=deleted)
    raise RegistryError(Code.SCHEMA_NOT_FOUND, "Schema not found")


def check_compatibility(call: Call) -> Fields:
    versions = call.state.versions(call.subject)
    if "version" in call.path and call.version == LATEST:
        versions = versions[-1:]
    elif "version" in call.path:
        versions = [each for each in versions if each.number == call.version]
        if not versions:
            raise RegistryError(Code.VERSION_NOT_FOUND, f"Version {call.version} not found.")
    try:
        given = _given_schema(call, call.subject)
        _check_new(call, given)
        reasons = _conflicts(call, _canonical(call, given, call.subject), versions)
    except InvalidSchema as error:
        if not call.flag("verbose"):
            raise
        reasons = [str(error)]
    verdict: Fields = {"is_compatible": not reasons}
    return verdict | {"messages": reasons} if call.flag("verbose") else verdict


def _given_schema(call: Call, subject: str, fallback: Version | None = None) -> Schema:
    """Read the request's schema. One without a text only changes the metadata or the rules."""
    body = call.body
    for name in ("schemaTagsToAdd", "schemaTagsToRemove", "propagateSchemaTags"):
        if body.get(name):
            raise unsupported(f"editing the tags in a schema's text ({name})")
    if fallback is not None and body.get("schema") in (None, ""):
        body = body | fallback.schema._replace(metadata=None, rule_set=None).fields()
    schema = schema_from(body)
    if body.get("schemaType") not in (None, schema.type):
        call.tolerance.admit(InvalidSchema("schemaType is empty. Leave it out, or send AVRO."))
    check_size(schema.text)
    contracts.check_rules(schema.rule_set)
    references = []
    for each in schema.references:
        target = in_context(context_of(subject), each.subject)
        if each.version == LATEST and (versions := call.state.versions(target)):
            each = each._replace(version=versions[-1].number)
        references.append(each)
    return schema._replace(references=tuple(references))


def _canonical(call: Call, schema: Schema, subject: str) -> Schema:
    """Return a schema as it would be stored. This does not check it as a new one."""
    try:
        parsed = parse(schema.in_context(context_of(subject)), call.state.resolve)
    except TooCostly:
        if schema.guid() in call.state.guids:  # an earlier release stored this very text
            return schema
        raise
    normalizes = call.flag("normalize") or call.config.get("normalize")
    text = parsed.normalized() if normalizes and call.mode != "IMPORT" else parsed.text
    if not text.strip():
        raise InvalidSchema("it declares nothing, so its canonical text would be empty.")
    check_size(text)
    return schema._replace(text=text)


def _check_new(call: Call, given: Schema) -> None:
    schema = given.in_context(context_of(call.subject))
    is_strict = call.config.get("validateNewSchemas", call.validates_new_schemas)
    mode = Mode.NEW if is_strict else Mode.NEW_WITH_ANY_DEFAULTS
    if reason := parse(schema, call.state.resolve, mode).tolerated:
        call.tolerance.admit(InvalidSchema(reason))
    for name, target, number in schema.references:
        if is_strict and call.state.subjects[target][number].is_deleted:
            raise InvalidSchema(f"reference '{name}' is to a deleted version.")


def _known(call: Call, schema: Schema, live: list[Version]) -> Version | None:
    """Find the version that a registration repeats."""
    schema_id, number = _given_number(call, "id"), _given_number(call, "version")
    if call.body.get("version") == LATEST:
        live = live[-1:]
    elif number is not None:
        live = [each for each in live if (each.number, each.id) == (number, schema_id)]
    return find_version(call, schema, [v for v in live if schema_id in (None, v.id)])


def _completed(call: Call, schema: Schema, live: list[Version]) -> Schema:
    """Inherit missing metadata and rules from the latest version, and add those of the config."""
    latest, config = live[-1].schema if live else schema, call.config
    metadata = latest.metadata if schema.metadata is None else schema.metadata
    rules = latest.rule_set if schema.rule_set is None else schema.rule_set
    return schema._replace(
        metadata=contracts.merged_metadata(
            config.get("defaultMetadata"), metadata, config.get("overrideMetadata")
        ),
        rule_set=contracts.merged_rule_set(
            config.get("defaultRuleSet"), rules, config.get("overrideRuleSet")
        ),
    )


def _unnumbered(schema: Schema) -> Schema:
    if property_of(schema.metadata, VERSION_PROPERTY) is None:
        return schema
    return schema._replace(metadata=contracts.with_version(schema.metadata, None))


def _given_number(call: Call, name: str) -> int | None:
    number = call.body.get(name)
    if number in (None, 0, -1):  # what clients send for "not set"
        return None
    if type(number) is not int or not 0 < number <= NUMBER_MAX:
        raise RegistryError(Code.UNPROCESSABLE, f"{name} must be from 1 to {NUMBER_MAX}.")
    return number


def _add(call: Call, schema: Schema, number: int, wanted_id: int | None) -> Version:
    """Choose the id of a new version, and add its records to the call."""
    state, context = call.state, context_of(call.subject)
    check_size(compact_json([schema.metadata, schema.rule_set]))
    parse(schema.in_context(context), state.resolve)  # never store a text that cannot be read
    shared = [each for each in sharing_id(call, schema, context) if wanted_id in (None, each.id)]
    if shared:  # an id keeps its first spelling
        first = shared[0]
        version = Version(
            call.subject, number, first.id, first.schema, is_canonical=first.is_canonical
        )
    else:
        schema_id = wanted_id or state.last_ids.get(context, 0) + 1
        version = Version(call.subject, number, schema_id, schema)
    if call.mode == "IMPORT":
        _check_import(call, version, wanted_id, is_shared=bool(shared))
    if max(version.id, number) > NUMBER_MAX:
        raise RegistryError(Code.NOT_PERMITTED, f"Ids and versions end at {NUMBER_MAX}.")
    if context not in state.contexts:
        call.records.append(context_record(context, exists=True))
    if (overwritten := state.subjects.get(call.subject, {}).get(number)) is not None:
        version = version._replace(created_ms=overwritten.created_ms)
    call.records.append(version.record())
    # Of the deleted versions with this id, the newest stays to show that the id was used before.
    deleted = [each for each in state.versions(call.subject, deleted=True) if each.is_deleted]
    for each in [each for each in deleted if each.id == version.id and each.number < number][:-1]:
        if not state.referrers([each], deleted=True):
            call.records.append((each.key(), None))
    return version


def _check_import(call: Call, version: Version, wanted_id: int | None, *, is_shared: bool) -> None:
    taken = call.state.subjects.get(call.subject, {}).get(version.number)
    if wanted_id is None:
        raise call.mode_error("is not in read-write mode")
    if not is_shared and (version.context, version.id) in call.state.uses:
        context = in_context(version.context, "")
        reason = f"Overwrite new schema with id {version.id} in context {context} is not permitted."
    elif taken is not None and taken.id != version.id:
        reason = f"Version {version.number} of {call.subject} has another id."
    else:
        return
    raise RegistryError(Code.NOT_PERMITTED, reason)


def _conflicts(call: Call, schema: Schema, earlier: list[Version]) -> list[str]:
    """Explain the newest conflict with `earlier` at the subject's compatibility level."""
    direction, _, transitive = call.config["compatibilityLevel"].partition("_")
    if group := call.config.get("compatibilityGroup"):
        own = property_of(schema.metadata, group)
        earlier = [each for each in earlier if property_of(each.schema.metadata, group) == own]
    schema = schema.in_context(context_of(call.subject))
    is_lenient = call.config.get("compatibilityPolicy") == "LENIENT"
    check = partial(incompatibilities, resolve=call.state.resolve, is_lenient=is_lenient)
    for old in reversed(earlier if transitive else earlier[-1:]):
        reasons = []
        if direction in ("BACKWARD", "FULL"):
            found = check(schema, old.resolvable())
            reasons += [f"reading version {old.number} with the new schema: {r}" for r in found]
        if direction in ("FORWARD", "FULL"):
            found = check(old.resolvable(), schema)
            reasons += [f"reading the new schema with version {old.number}: {r}" for r in found]
        if reasons:
            return reasons
    return []
