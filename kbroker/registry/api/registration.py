"""Registers the schema in a request, looks it up, or checks its compatibility."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.registry.errors import Code, InvalidSchema, RegistryError, unsupported
from kbroker.registry.formats import incompatibilities, parse
from kbroker.registry.formats.parsed import Mode
from kbroker.registry.schema import LATEST, NUMBER_MAX, check_size, schema_from
from kbroker.registry.state import CONFIG, Version

if TYPE_CHECKING:
    from kbroker.registry.schema import Fields, Schema

    from .call import Call


def register(call: Call) -> Fields:
    call.check_writable()
    state, subject, schema = call.state, call.subject, _given_schema(call)
    wanted_id, wanted_number = _given_number(call, "id"), _given_number(call, "version")
    live = state.versions(subject)
    for same in _matching(schema, live):
        if wanted_id in (None, same.id) and wanted_number in (None, same.number):
            return call.version_fields(same)
    for name, target, target_number in schema.references:
        if state.subjects[target][target_number].is_deleted:
            raise InvalidSchema(f"reference '{name}' is to a deleted version.")
    number = max(state.subjects.get(subject, ()), default=0) + 1
    if call.mode == "IMPORT":
        number = wanted_number or number
        _check_import(call, schema, wanted_id, number)
    elif wanted_id is not None:
        raise RegistryError(Code.NOT_PERMITTED, f"Subject {subject} is not in import mode.")
    elif wanted_number not in (None, number):
        raise InvalidSchema(f"the next version is {number}, not {wanted_number}.")
    elif reasons := _conflicts(call, schema, live):
        raise RegistryError(
            Code.INCOMPATIBLE,
            "Schema being registered is incompatible with an earlier schema for subject "
            f'"{subject}", details: {"; ".join(reasons)}',
        )
    schema_id = wanted_id or state.ids.get(schema.fingerprint()) or state.last_id + 1
    if max(schema_id, number) > NUMBER_MAX:
        raise RegistryError(Code.NOT_PERMITTED, f"Ids and versions end at {NUMBER_MAX}.")
    if schema_id in state.uses:
        schema = state.schema(schema_id)  # an id keeps its first spelling
    version = Version(subject, number, schema_id, schema)
    call.records.append(version.record())
    return call.version_fields(version)


def look_up(call: Call) -> Fields:
    versions = call.state.existing_versions(call.subject, deleted=call.flag("deleted"))
    if found := _matching(_given_schema(call), versions):
        return call.version_fields(found[-1])
    raise RegistryError(Code.SCHEMA_NOT_FOUND, "Schema not found.")


def check_compatibility(call: Call) -> Fields:
    versions = call.state.versions(call.subject)
    if "version" in call.path and call.version == LATEST:
        versions = versions[-1:]
    elif "version" in call.path:
        versions = [call.state.version(call.subject, call.version)]
    reasons = _conflicts(call, _given_schema(call), versions)
    verdict: Fields = {"is_compatible": not reasons}
    return verdict | {"messages": reasons} if call.flag("verbose") else verdict


def _given_schema(call: Call) -> Schema:
    """Validate the request's schema, and return it as it would be stored."""
    for name in ("ruleSet", "metadata", "schemaTagsToAdd", "schemaTagsToRemove"):
        value = call.body.get(name)
        if any(value.values()) if isinstance(value, dict) else value:
            raise unsupported(f"rules, metadata or tags ({name})")
    schema = schema_from(call.body)
    check_size(schema.text)
    references = []
    for each in schema.references:
        if each.version == LATEST and (versions := call.state.versions(each.subject)):
            each = each._replace(version=versions[-1].number)
        references.append(each)
    schema = schema._replace(references=tuple(references))
    parsed = parse(schema, call.state.resolve, Mode.NEW)
    check_size(parsed.text)
    schema = schema._replace(text=parsed.text)
    normalizes = call.flag("normalize") or call.state.setting(CONFIG, call.subject).get("normalize")
    # A version that was registered without `normalize` must still be found.
    versions = call.state.versions(call.subject, deleted=call.flag("deleted"))
    if normalizes and not _matching(schema, versions):
        return schema._replace(text=parsed.normalized())
    return schema


def _given_number(call: Call, name: str) -> int | None:
    number = call.body.get(name)
    if number in (None, 0, -1):  # what clients send for "not set"
        return None
    if type(number) is not int or not 0 < number <= NUMBER_MAX:
        raise RegistryError(Code.UNPROCESSABLE, f"{name} must be from 1 to {NUMBER_MAX}.")
    return number


def _matching(schema: Schema, versions: list[Version]) -> list[Version]:
    fingerprint = schema.fingerprint()
    return [each for each in versions if each.schema.fingerprint() == fingerprint]


def _check_import(call: Call, schema: Schema, schema_id: int | None, number: int) -> None:
    state = call.state
    taken = state.subjects.get(call.subject, {}).get(number)
    if schema_id is None:
        reason = f"Subject {call.subject} is in import mode, which needs an id."
    elif schema_id in state.uses and state.schema(schema_id).fingerprint() != schema.fingerprint():
        reason = f"The id {schema_id} belongs to another schema."
    elif taken is not None and taken.id != schema_id:
        reason = f"Version {number} of {call.subject} has another id."
    else:
        return
    raise RegistryError(Code.NOT_PERMITTED, reason)


def _conflicts(call: Call, schema: Schema, earlier: list[Version]) -> list[str]:
    """Explain the newest conflict with `earlier` at the subject's compatibility level."""
    level = call.state.setting(CONFIG, call.subject)["compatibilityLevel"]
    direction, _, transitive = level.partition("_")
    for old in reversed(earlier if transitive else earlier[-1:]):
        reasons = []
        if direction in ("BACKWARD", "FULL"):
            found = incompatibilities(schema, old.schema, call.state.resolve)
            reasons += [f"reading version {old.number} with the new schema: {r}" for r in found]
        if direction in ("FORWARD", "FULL"):
            found = incompatibilities(old.schema, schema, call.state.resolve)
            reasons += [f"reading the new schema with version {old.number}: {r}" for r in found]
        if reasons:
            return reasons
    return []
