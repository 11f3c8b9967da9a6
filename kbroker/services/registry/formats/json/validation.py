"""Validates a value with the keywords of the library `jsonschema`, without the network.

It ignores `unevaluatedProperties` if the schema has `patternProperties`.
"""

import re
from decimal import Decimal
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any, Final

import jsonschema
import re2
from jsonschema.exceptions import UnknownType, ValidationError, best_match
from referencing.exceptions import Unresolvable

from kbroker.common.text import cut
from kbroker.services.registry.budget import spend
from kbroker.services.registry.formats.misfit import Misfit, UnknownField, shown

from . import doubts
from .doubts import DOUBT, certain, perhaps, unchecked
from .model import value_key
from .multiples import is_multiple
from .subschema import Document, Subschema

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.services.registry.formats.misfit import Path

    from .references import Scope

PATTERNS_MAX: Final = 100  # that stay compiled
_PATTERN_BYTES_MAX: Final = 1 << 20  # of a compiled pattern
# Room for the subschemas that are kept: the size that the cache assumes for a parsed schema.
_ROOM_BYTES: Final = 64 << 10
_ROOM_BYTES_PER_BYTE: Final = 64
_CLASSES: Final = {4: "Draft4", 6: "Draft6", 7: "Draft7", 2019: "Draft201909", 2020: "Draft202012"}
_UNCHECKED: Final = ("format", "contentEncoding", "contentMediaType", "contentSchema")
# The library lets Python's own errors through when a schema has an unexpected shape.
_MALFORMED: Final = (UnknownType, Unresolvable, TypeError, AttributeError, LookupError)


class Validator:
    """Validates values, whose fractional numbers must be Decimals, against one schema."""

    def __init__(self, document: Any, scope: Scope, texts: list[str]) -> None:
        """`texts` are those of the document and its references."""
        has_name_patterns = any("patternProperties" in each for each in texts)
        base = getattr(jsonschema, f"{_CLASSES[scope.draft]}Validator")
        # Python's own patterns can take exponential time, during which no other thread runs.
        keywords = base.VALIDATORS | {
            "$ref": lambda at, target, value, _: at.resolve(target).errors(value),
            "additionalProperties": _check_other_properties,
            "multipleOf": _check_multiple,
            "pattern": _check_pattern,
            "patternProperties": _check_name_patterns,
            "required": _check_required,
            "uniqueItems": _check_unique,
        }
        unevaluated = doubts.check_unevaluated
        of_some_drafts = {
            "$dynamicRef": lambda at, to, value, _: at.resolve(to, is_dynamic=True).errors(value),
            "$recursiveRef": lambda at, _, value, __: at.resolve_recursive().errors(value),
            "anyOf": doubts.check_any_of,
            "contains": doubts.check_contains,
            "if": doubts.check_if,
            "not": doubts.check_not,
            "oneOf": doubts.check_one_of,
            "unevaluatedItems": partial(unevaluated, list),
            "unevaluatedProperties": unchecked if has_name_patterns else partial(unevaluated, dict),
        }
        keywords |= {name: check for name, check in of_some_drafts.items() if name in keywords}
        keywords |= dict.fromkeys(_UNCHECKED, unchecked)
        room_bytes = _ROOM_BYTES + _ROOM_BYTES_PER_BYTE * sum(map(len, texts))
        self._root = Document(keywords, room_bytes).subschema(document, scope)

    def check(self, value: object) -> None:
        """Raise Misfit if the value is invalid, or ValueError if the schema cannot be applied."""
        try:
            errors = list(certain(self._root.errors(value)))
            error = best_match(errors, partial(_relevance, self._root)) if errors else None
        except (*_MALFORMED, ArithmeticError) as failure:
            raise ValueError(f"the schema cannot be applied to it: {failure!r}") from failure
        if error is not None:
            raise _misfit(error)


def _check_multiple(validator: Any, divisor: Any, value: Any, _: Any) -> Iterator[Any]:
    if validator.is_type(value, "number") and not is_multiple(value, divisor):
        yield ValidationError("")


def _check_pattern(_: Any, pattern: str, value: object, schema: Any) -> Iterator[Any]:
    if isinstance(value, str) and not (matches := _matches(pattern, value)):
        yield DOUBT if matches is None else ValidationError("")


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
        if name in known or True in (matches := [_matches(each, name) for each in patterns]):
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
    return compiled.search(text.encode(errors="replace")) is not None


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


def _relevance(validator: Subschema, error: Any) -> tuple[object, ...]:
    """Rank an error as the library does, which would need the type checker of its validator."""
    rule = error.schema.get("type", []) if isinstance(error.schema, dict) else []
    names = [rule] if isinstance(rule, str) else rule
    has_type = any(validator.is_type(error.instance, each) for each in names)
    return -len(error.path), error.path, error.validator not in ("anyOf", "oneOf"), not has_type


def _check_required(_: Any, names: Any, value: object, schema: Any) -> Iterator[Any]:
    if isinstance(value, dict):
        for name in names:
            if name not in value:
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
