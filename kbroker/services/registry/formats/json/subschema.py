"""Applies the keywords of a subschema to a value, and counts the cost.

A `Subschema` is the validator that the keywords of the library `jsonschema` are given. The
library's own builds a validator and resolves each reference anew for every value. `jsonschema-rs`
cannot be given a budget, and takes exponential time to explain a refusal by nested `anyOf`.
"""

from dataclasses import dataclass, field
from decimal import Decimal
from types import NoneType
from typing import TYPE_CHECKING, Any, Final

from jsonschema.exceptions import UnknownType, ValidationError
from referencing.jsonschema import lookup_recursive_ref

from kbroker.services.registry.budget import spend

from .doubts import DOUBT

if TYPE_CHECKING:
    from collections.abc import Hashable, Iterable, Iterator

    from .references import Scope

# Estimates of a kept subschema's size, beside its URIs.
_KEPT_BYTES: Final = 1024
_KEPT_BYTES_PER_KEYWORD: Final = 512
_CLASSES: Final[dict[str, tuple[type, ...]]] = {
    "null": (NoneType,),
    "boolean": (bool,),
    "integer": (int,),
    "number": (int, Decimal),
    "string": (str,),
    "array": (list,),
    "object": (dict,),
}


@dataclass(slots=True)
class Document:
    """The keywords of a schema's draft, and the subschemas that are kept for the next value."""

    keywords: dict[str, Any]
    room_bytes: int  # references can reach a subschema in any number of dynamic scopes
    kept: dict[Hashable, Subschema] = field(default_factory=dict)

    def subschema(self, schema: Any, scope: Scope) -> Subschema:
        key = id(schema), (uris := scope.identity())
        if (found := self.kept.get(key)) is None:
            found = Subschema(self, schema, scope)
            if uris is not None and self.room_bytes > 0:
                size = _KEPT_BYTES + _KEPT_BYTES_PER_KEYWORD * _length(schema)
                self.room_bytes -= size + sum(map(len, uris))
                self.kept[key], found.is_kept = found, True
        return found


class Subschema:
    """A part of a schema in its scope. Threads may share it."""

    def __init__(self, document: Document, schema: Any, scope: Scope) -> None:
        self.schema, self.keywords, self.is_kept = schema, document.keywords, False
        self._document, self._scope = document, scope
        self._children: dict[int, Subschema] = {}  # by the id of their schema
        # By a reference and whether it is dynamic: its target and its cost.
        self._targets: dict[tuple[str, bool], tuple[Subschema, tuple[int, int]]] = {}
        # By a value's class: each keyword's name, rule, the rule's length, and check.
        self._plans: dict[type, list[tuple[str, Any, int, Any]]] = {}
        # The cost of `errors` for each class of scalars that needs no check, as most fields do.
        self._steps_without_checks: dict[type, int] = {}

    def is_type(self, instance: object, name: str) -> bool:
        if (classes := _CLASSES.get(name)) is None:
            raise UnknownType(name, instance, self.schema)
        if type(instance) in classes:
            return True
        may_be_whole = name == "integer" and self._scope.draft > 4
        return (
            may_be_whole and type(instance) is Decimal and instance == instance.to_integral_value()
        )

    def descend(
        self, instance: object, schema: Any, path: str | int | None = None, schema_path: Any = None
    ) -> Iterable[Any]:
        """Apply a schema within this one to the same value, or to its part at `path`."""
        if (child := self._children.get(id(schema))) is None:
            if schema is True:  # it costs no step
                return ()
            scope = self._scope if isinstance(schema, bool) else self._scope.enter_strictly(schema)
            child = self._document.subschema(schema, scope)
            if child.is_kept:
                self._children[id(schema)] = child
        if (steps := child._steps_without_checks.get(type(instance))) is not None:
            spend(steps)
            return ()
        return child.errors(instance, path)

    def errors(self, value: object, path: str | int | None = None) -> Iterator[Any]:
        """Yield a value's errors, and a doubt for each keyword that has one."""
        if isinstance(schema := self.schema, bool):
            if not schema:
                yield ValidationError("", validator=None, instance=value, schema=schema)
            return
        plan = self._plans.get(type(value)) or self._plan(value)
        steps, length = 3 + len(schema) // 8, _length(value)
        for name, rule, rule_length, check in plan:
            steps += 1 + (rule_length + length) // 4
            if check is None:
                continue
            spend(steps)
            steps, has_doubt = 0, False
            for error in check(self, rule, value, schema) or ():
                if error is not DOUBT:
                    spend(5 + len(error.message) // 32)  # it may print the whole value
                    yield self._located(error, name, rule, value, path)
                elif not has_doubt:  # one says as much as many
                    has_doubt = True
                    yield error
        if steps:
            spend(steps)

    def _plan(self, value: object) -> list[tuple[str, Any, int, Any]]:
        """List the keywords, without the check of `type` if the value's class satisfies it."""
        schema, kind = self.schema, type(value)
        is_alone = self._scope.draft <= 7 and schema.get("$ref") is not None
        plan = self._plans[kind] = [
            (name, rule, _length(rule), None if name == "type" and _allows(rule, kind) else check)
            for name, rule in ([("$ref", schema["$ref"])] if is_alone else schema.items())
            if (check := self.keywords.get(name)) is not None
        ]
        if not isinstance(value, dict | list) and not any(check for *_, check in plan):
            steps = sum(1 + rule_length // 4 for _, _, rule_length, _ in plan)
            self._steps_without_checks[kind] = 3 + len(schema) // 8 + steps
        return plan

    def _located(
        self, error: Any, keyword: str, rule: Any, value: object, path: str | int | None
    ) -> Any:
        if not isinstance(error.schema, dict | bool):  # it is not that of an inner subschema
            error.instance, error.schema = value, self.schema
            if not isinstance(error.validator, str):
                error.validator, error.validator_value = keyword, rule
        if path is not None:
            error.path.appendleft(path)
        return error

    def enter(self, child: Any) -> Subschema:
        """Return a schema within this one."""
        spend(3)
        return self._document.subschema(child, self._scope.enter(child))

    def resolve(self, reference: str, *, is_dynamic: bool = False) -> Subschema:
        """Return the target of a `$ref` or a `$dynamicRef`. Raises ValueError if there is none."""
        if isinstance(reference, str) and (known := self._targets.get((reference, is_dynamic))):
            spend(*known[1])
            return known[0]
        if (found := self._scope.resolve(reference, is_dynamic=is_dynamic)) is None:
            raise ValueError(f"the schema's $ref '{reference}' cannot be resolved")
        if (target := self._document.subschema(*found)).is_kept:
            self._targets[reference, is_dynamic] = target, self._scope.cost_of(reference)
        return target

    def resolve_recursive(self) -> Subschema:
        """Return the target of `$recursiveRef`, which is searched in each scope that led here."""
        scopes = self._scope.resolver.dynamic_scope()
        spend(sum(1 + len(uri) // 32 for uri, _ in scopes))
        found = lookup_recursive_ref(self._scope.resolver)
        return self._document.subschema(found.contents, self._scope.at(found.resolver))


def _allows(rule: Any, kind: type) -> bool:
    """Tell whether a `type` is valid, and allows all values of a class."""
    names = rule if isinstance(rule, list) else [rule]
    is_valid = all(isinstance(each, str) and each in _CLASSES for each in names)
    return is_valid and any(kind in _CLASSES[each] for each in names)


def _length(value: object) -> int:
    return len(value) if isinstance(value, (dict, list)) else 0
