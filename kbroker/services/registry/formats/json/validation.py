"""Validates a value with the library `jsonschema`, within the budget and without the network.

It ignores `unevaluatedProperties` if the schema has `patternProperties`.
"""

from __future__ import annotations

import re
from decimal import Decimal
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any, Final

import attrs
import jsonschema
import re2
from jsonschema.exceptions import UnknownType, ValidationError, best_match
from referencing import Registry
from referencing.exceptions import Unresolvable

from kbroker.common.text import cut
from kbroker.services.registry.budget import spend
from kbroker.services.registry.formats.misfit import Misfit, UnknownField, shown

from . import doubts
from .doubts import Doubt, certain, perhaps, unchecked
from .model import value_key
from .references import Places

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.services.registry.formats.misfit import Path

    from .references import Scope

PATTERNS_MAX: Final = 100  # that stay compiled
_PATTERN_BYTES_MAX: Final = 1 << 20  # of a compiled pattern
_CLASSES: Final = {4: "Draft4", 6: "Draft6", 7: "Draft7", 2019: "Draft201909", 2020: "Draft202012"}
_UNCHECKED: Final = ("format", "contentEncoding", "contentMediaType", "contentSchema")
# The library lets Python's own errors through when a schema has an unexpected shape.
_MALFORMED: Final = (UnknownType, Unresolvable, TypeError, AttributeError, LookupError)


class Validator:
    """Validates values, whose fractional numbers must be Decimals, against one schema."""

    def __init__(self, document: Any, scope: Scope, *, has_name_patterns: bool) -> None:
        self._document, self._scope = document, scope
        self._places = Places(scope)
        base = getattr(jsonschema, f"{_CLASSES[scope.draft]}Validator")
        # Python's own patterns can take exponential time, during which no other thread runs.
        keywords = base.VALIDATORS | {
            "$ref": self._check_reference,
            "additionalProperties": _check_other_properties,
            "pattern": _check_pattern,
            "patternProperties": _check_name_patterns,
            "required": _check_required,
            "uniqueItems": _check_unique,
        }
        unevaluated = partial(doubts.check_unevaluated, self._places)
        doubting = {
            "anyOf": doubts.check_any_of,
            "contains": doubts.check_contains,
            "if": doubts.check_if,
            "not": doubts.check_not,
            "oneOf": doubts.check_one_of,
            "unevaluatedItems": partial(unevaluated, list),
            "unevaluatedProperties": unchecked if has_name_patterns else partial(unevaluated, dict),
        }
        keywords |= {name: check for name, check in doubting.items() if name in keywords}
        keywords |= dict.fromkeys(_UNCHECKED, unchecked)
        types = base.TYPE_CHECKER
        if scope.draft > 4:
            types = types.redefine("integer", lambda _, value: _is_whole(value))
        counted = {name: partial(_counted, check) for name, check in keywords.items()}
        kind = jsonschema.validators.extend(base, counted, type_checker=types)
        kind.evolve = _evolve
        self._validator = kind({}, registry=Registry())

    def check(self, value: object) -> None:
        """Raise Misfit if the value is invalid, or ValueError if the schema cannot be applied."""
        try:
            errors = self._validator.descend(value, self._document, resolver=self._scope.resolver)
            error = best_match(certain(errors))
        except (*_MALFORMED, ArithmeticError) as failure:
            raise ValueError(f"the schema cannot be applied to it: {failure!r}") from failure
        if error is not None:
            raise _misfit(error)

    def _check_reference(self, validator: Any, target: str, value: object, _: Any) -> Iterator[Any]:
        schema, resolver = self._places.resolve(validator, target)
        yield from validator.descend(value, schema, resolver=resolver)


def _check_pattern(_: Any, pattern: str, value: object, schema: Any) -> Iterator[Any]:
    if isinstance(value, str) and not (matches := _matches(pattern, value)):
        yield Doubt() if matches is None else ValidationError("")


def _check_name_patterns(validator: Any, schemas: Any, value: object, _: Any) -> Iterator[Any]:
    for name, member in value.items() if isinstance(value, dict) else ():
        for pattern, schema in schemas.items():
            if (matches := _matches(pattern, name)) is not False:
                errors = validator.descend(member, schema, path=name)
                yield from errors if matches else perhaps(errors)


def _check_other_properties(
    validator: Any, allowed: Any, value: object, schema: Any
) -> Iterator[Any]:
    known, patterns = schema.get("properties", {}), schema.get("patternProperties", {})
    for name, member in value.items() if isinstance(value, dict) else ():
        matches = [True] if name in known else [_matches(each, name) for each in patterns]
        if True in matches:
            continue
        if None in matches:
            yield from perhaps(validator.descend(member, allowed))
        elif allowed is False:
            yield ValidationError(name)
        else:
            yield from validator.descend(member, allowed, path=name)


def _matches(pattern: str, text: str) -> bool | None:
    """Search a text. Return None if RE2 refuses the pattern, as it does lookaround."""
    if (compiled := _compiled(pattern)) is None:
        spend(1)
        return None
    spend(4 + len(text) * compiled.programsize // 4096)
    return compiled.search(text.encode(errors="replace").decode()) is not None


@lru_cache(PATTERNS_MAX)
def _compiled(pattern: str) -> Any:
    spend(20 + len(pattern) + 200 * pattern.lower().count("\\p"))
    options = re2.Options()
    options.log_errors, options.max_mem = False, _PATTERN_BYTES_MAX
    spelled = re.sub(
        r"\\(?:u([0-9A-Fa-f]{4})|.)", lambda m: f"\\x{{{m[1]}}}" if m[1] else m[0], pattern
    )
    try:
        compiled = re2.compile(spelled, options)
    except re2.error:
        return None
    spend(compiled.programsize // 4)
    return compiled


def _evolve(validator: Any, **changes: Any) -> Any:
    """Enter a subschema. The library's method would change to its own class at a `$schema`."""
    schema = changes.get("schema")
    spend(3 + (len(schema) // 8 if isinstance(schema, dict) else 0))
    return attrs.evolve(validator, **changes)


def _counted(check: Any, validator: Any, rule: object, value: object, schema: Any) -> Iterator[Any]:
    spend(1 + (_length(rule) + _length(value)) // 4)
    has_doubt = False
    for error in check(validator, rule, value, schema) or ():
        if not isinstance(error, Doubt):
            spend(5 + len(error.message) // 32)  # it may print the whole value
            yield error
        elif not has_doubt:  # one says as much as many
            has_doubt = True
            yield error


def _length(value: object) -> int:
    return len(value) if isinstance(value, dict | list) else 0


def _check_required(_: Any, names: Any, value: object, schema: Any) -> Iterator[Any]:
    for name in names if isinstance(value, dict) else ():
        if isinstance(value, dict) and name not in value:
            yield ValidationError(name)


def _check_unique(_: Any, is_required: object, value: object, schema: Any) -> Iterator[Any]:
    if is_required and isinstance(value, list) and len({*map(_item_key, value)}) < len(value):
        yield ValidationError("")


def _item_key(value: object) -> str:
    """Return a key that is equal for equal items. Unlike in `value_key`, 1 equals 1.0."""
    match value:
        case dict():
            pairs = sorted(f"{name!r}:{_item_key(each)}" for name, each in value.items())
            key = f"{{{','.join(pairs)}}}"
        case list():
            key = f"[{','.join(map(_item_key, value))}]"
        case int() | Decimal() if not isinstance(value, bool):
            digits, _, exponent = f"{Decimal(value):e}".partition("e")
            key = f"{digits.replace('.', '').rstrip('0')}e{exponent}" if value else "0"
        case _:
            key = repr(value)
    spend(1 + len(key) // 64)
    return key


def _is_whole(value: object) -> bool:
    return type(value) is int or (isinstance(value, Decimal) and value == value.to_integral_value())


def _misfit(error: Any) -> Misfit:
    path: Path = None
    for step in error.absolute_path:
        path = path, step
    match error.validator:
        case "required":
            return Misfit((path, error.message), "is missing")
        case "additionalProperties":
            return UnknownField(path, error.message, error.schema.get("properties", {}))
        case None:
            return Misfit(path, "has something that the schema forbids")
    rule = f'"{error.validator}": {cut(value_key(error.validator_value), 200)}'
    return Misfit(path, f"is {shown(error.instance)}, which violates {rule}")
