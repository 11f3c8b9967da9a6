"""Adds the API versions that Kafka has removed (KIP-896) to the newest definitions.

An older release's definitions supply them. Only the generator imports this module.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from .schema import Versions

if TYPE_CHECKING:
    from .schema_json import Definition, FieldDefinition, StructDefinition

Layout = list[tuple[object, ...]]


class LayoutConflict(ValueError):
    """Two releases encode the same version of a message differently."""


def add_removed_versions(newest: list[Definition], older: list[Definition]) -> None:
    """Extend the `newest` requests and responses with the versions that only `older` has.

    APIs that are gone altogether, or that had no stable version yet, are left as they are. Raises
    LayoutConflict unless the result encodes every version of `older` as that release does.
    """
    experimental = {
        old.api_key
        for old in older
        if old.kind == "request" and old.latest_unstable and len(_versions(old)) == 1
    }
    messages = {
        (new.kind, new.api_key): new
        for new in newest
        if new.kind in ("request", "response") and new.versions is not None
    }
    for old in older:
        new = messages.get((old.kind, old.api_key))
        if new is None or old.versions is None or old.api_key in experimental:
            continue
        new.removed = range(_versions(old).start, _versions(new).start)
        if new.removed:
            _add_fields(new, new.structs[-1], old, old.structs[-1])
        for version in _versions(old):
            if _layout(new, new.structs[-1], version) != _layout(old, old.structs[-1], version):
                raise LayoutConflict(f"the releases differ in version {version} of {new.name}")


def _add_fields(
    new: Definition, target: StructDefinition, old: Definition, source: StructDefinition
) -> None:
    """Insert each field that only removed versions have after the field that preceded it."""
    position = 0
    for field in source.fields:
        names = [each.name for each in target.fields]
        if field.name in names:
            position = names.index(field.name)
            if field.is_struct:
                inner = _struct(new, target.fields[position])
                _add_fields(new, inner, old, _struct(old, field))
            position += 1
        elif Versions(field.versions).last < new.removed.stop:
            target.fields.insert(position, replace(field, is_removed=True))
            position += 1


def _layout(definition: Definition, struct: StructDefinition, version: int) -> Layout:
    """Return what decides a struct's bytes at one version. Names do not, and some have changed."""
    is_flexible = definition.flexible is not None and version >= definition.flexible
    return [
        (
            _layout(definition, _struct(definition, each), version)
            if each.is_struct
            else each.element,
            each.is_array,
            version in Versions(each.nullable or "none"),
            str(each.tag) if version in Versions(each.tagged or "none") else None,
            is_flexible,
        )
        for each in struct.fields
        if version in Versions(each.versions)
    ]


def _struct(definition: Definition, field: FieldDefinition) -> StructDefinition:
    return next(each for each in definition.structs if each.name == field.element)


def _versions(definition: Definition) -> range:
    first, last = definition.versions or (0, -1)
    return range(first, last + 1)
