"""Confluent's compatibility rules for Protobuf. Fields match by number, and messages by name."""

from typing import TYPE_CHECKING, Final

from kbroker.services.registry.budget import spend

from .tree import SCALAR_KINDS, Field, qualified

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .tree import Block, Definition, Names

_DESCRIPTIONS: Final = {
    "PACKAGE_CHANGED": "The packages differ",
    "MESSAGE_REMOVED": "The reader lacks the writer's message",
    "FIELD_KIND_CHANGED": "A field changes between a scalar, a message and a map",
    "FIELD_SCALAR_KIND_CHANGED": "The scalar types have different encodings",
    "FIELD_NAMED_TYPE_CHANGED": "The message types differ",
    "FIELD_NUMERIC_LABEL_CHANGED": "The labels of a numeric field differ",
    "REQUIRED_FIELD_ADDED": "The writer lacks the reader's required field",
    "REQUIRED_FIELD_REMOVED": "The reader lacks the writer's required field",
    "ONEOF_FIELD_REMOVED": "The reader lacks a field of the writer's oneof",
    "MULTIPLE_FIELDS_MOVED_TO_ONEOF": "Several of the writer's plain fields are in one oneof",
    "FIELD_MOVED_TO_EXISTING_ONEOF": "Fields that the writer may set together are in one oneof",
}


class Comparison:
    """Compares a reader's schema (new) with a writer's (old)."""

    def __init__(self, new: Names, old: Names) -> None:
        self._new, self._old = new, old
        # The messages that are left to compare: the new one and the old one, each with its full
        # name, and their path. Fields add the imported messages that they use.
        self._pairs: list[tuple[Block, str, Block, str, str]] = []
        self._seen: set[tuple[int, int]] = set()

    def reasons(self, new_file: Block, old_file: Block) -> Iterator[str]:
        if new_file.name != old_file.name:
            yield _reason("PACKAGE_CHANGED", "")
        self._pairs.append((new_file, new_file.name, old_file, old_file.name, ""))
        for new, new_scope, old, old_scope, path in self._pairs:
            parts = (new, old, *new.children("oneof"), *old.children("oneof"))
            spend(8 + sum(len(each.fields) + len(each.blocks) for each in parts))
            yield from _compare_presence(new, old, path)
            before = _by_number(old)
            for number, (oneof, field) in sorted(_by_number(new).items()):
                if number in before and (
                    kind := self._change(field, new_scope, before[number][1], old_scope)
                ):
                    yield _reason(kind, path, oneof, str(number))
            kept = {each.name: each for each in new.children("message")}
            for name, each in {each.name: each for each in old.children("message")}.items():
                if name in kept:
                    scopes = qualified(new_scope, name), qualified(old_scope, name)
                    self._add(kept[name], scopes[0], each, scopes[1], f"{path}/{name}")
                elif not each.is_map_entry():
                    yield _reason("MESSAGE_REMOVED", path, name)

    def _add(self, new: Block, new_scope: str, old: Block, old_scope: str, path: str) -> None:
        spend(0, len(new_scope) + len(old_scope) + len(path))
        if (id(new), id(old)) not in self._seen:
            self._seen.add((id(new), id(old)))
            self._pairs.append((new, new_scope, old, old_scope, path))

    def _change(self, new: Field, new_scope: str, old: Field, old_scope: str) -> str | None:
        """Return the kind of an incompatible change of a field, if there is one."""
        new_map, old_map = self._new.map_types(new, new_scope), self._old.map_types(old, old_scope)
        if new_map and old_map:
            changes = (
                self._type_change(Field("", 0, ours), new_scope, Field("", 0, theirs), old_scope)
                for ours, theirs in zip(new_map, old_map, strict=True)
            )
            return next(filter(None, changes), None)
        if new_map or old_map:
            return "FIELD_KIND_CHANGED"
        return self._type_change(new, new_scope, old, old_scope)

    def _type_change(self, new: Field, new_scope: str, old: Field, old_scope: str) -> str | None:
        ours = self._new.find_type(new.type, new_scope)
        theirs = self._old.find_type(old.type, old_scope)
        new_kind, old_kind = _scalar_kind(new, ours), _scalar_kind(old, theirs)
        if new_kind != old_kind:
            return "FIELD_SCALAR_KIND_CHANGED" if new_kind and old_kind else "FIELD_KIND_CHANGED"
        if new_kind:
            # A field without a label, as in proto3 or in a oneof, matches every label.
            is_relabelled = new.label and old.label and new.label != old.label
            return "FIELD_NUMERIC_LABEL_CHANGED" if is_relabelled and new_kind != "bytes" else None
        if ours is None or theirs is None:
            return None if new.type == old.type else "FIELD_NAMED_TYPE_CHANGED"
        # An imported message may move to another package.
        if (name := _local_name(ours)) != _local_name(theirs):
            return "FIELD_NAMED_TYPE_CHANGED"
        self._add(ours.block, ours.name, theirs.block, theirs.name, f"/{name.replace('.', '/')}")
        return None


def _compare_presence(new_message: Block, old_message: Block, path: str) -> Iterator[str]:
    """Check which fields must be set, and which may be set together."""
    new, old = _by_number(new_message), _by_number(old_message)
    for block in new_message.children("oneof"):
        sources = [old[each.number][0] for each in block.fields if each.number in old]
        if sources.count("") > 1:
            yield _reason("MULTIPLE_FIELDS_MOVED_TO_ONEOF", path, block.name)
        elif len(set(sources)) > 1:
            yield _reason("FIELD_MOVED_TO_EXISTING_ONEOF", path, block.name)
    for number, (_, field) in new.items():
        if field.label == "required" and number not in old:
            yield _reason("REQUIRED_FIELD_ADDED", path, str(number))
    # A oneof may be removed with all of its fields.
    kept = {each.name for each in new_message.children("oneof")}
    kept |= {oneof for number, (oneof, _) in old.items() if oneof and number in new}
    for number, (oneof, field) in old.items():
        if number not in new and oneof in kept:
            yield _reason("ONEOF_FIELD_REMOVED", path, oneof, str(number))
        elif number not in new and field.label == "required":
            yield _reason("REQUIRED_FIELD_REMOVED", path, str(number))


def _by_number(message: Block) -> dict[int, tuple[str, Field]]:
    return {field.number: (oneof, field) for oneof, field in message.members()}


def _scalar_kind(field: Field, found: Definition | None) -> str | None:
    return SCALAR_KINDS.get("int32" if found and found.block.kind == "enum" else field.type)


def _local_name(found: Definition) -> str:
    spend(len(found.name) // 512)
    return found.name.removeprefix(f"{found.package}.")


def _reason(kind: str, path: str, *steps: str) -> str:
    where = "/".join(filter(None, (path[1:], *steps)))
    return f"""{{errorType:"{kind}", description:"{_DESCRIPTIONS[kind]} at path '#/{where}'"}}"""
