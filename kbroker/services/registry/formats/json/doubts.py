"""The keywords of JSON Schema that depend on whether a subschema holds, which may be unknown.

A keyword that is not checked cannot count as satisfied, because `not` or `oneOf` would make a
refusal of that. It yields DOUBT, and any other error is certain. Most of the library's keywords
pass on what their subschemas yield. This module replaces the others, with Kleene's logic: a verdict
is True, False or None.
"""

from typing import TYPE_CHECKING, Any, Final

from jsonschema.exceptions import ValidationError

from kbroker.services.registry.budget import spend

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from .subschema import Subschema

# Whether the value is valid depends on a keyword that is not checked.
DOUBT: Final = object()


def certain(errors: Iterable[Any]) -> Iterator[Any]:
    return (each for each in errors if each is not DOUBT)


def unchecked(*_: object) -> Iterator[Any]:
    yield DOUBT


def perhaps(errors: Iterable[Any]) -> Iterator[Any]:
    """Weaken the errors of a subschema that may not apply to a doubt."""
    if _verdict(errors) is not True:
        yield DOUBT


def check_not(validator: Subschema, rule: Any, value: object, _: Any) -> Iterator[Any]:
    if (holds := _verdict(validator.descend(value, rule))) is not False:
        yield ValidationError("") if holds else DOUBT


def check_any_of(validator: Subschema, options: Any, value: object, _: Any) -> Iterator[Any]:
    reasons: list[Any] = []
    is_possible = False
    for holds in _verdicts(validator, options, value, reasons):
        if holds:
            return
        is_possible |= holds is None
    yield DOUBT if is_possible else ValidationError("", context=reasons)


def check_one_of(validator: Subschema, options: Any, value: object, _: Any) -> Iterator[Any]:
    reasons: list[Any] = []
    verdicts = list(_verdicts(validator, options, value, reasons))
    if verdicts.count(True) > 1:
        yield ValidationError("")
    elif None in verdicts:
        yield DOUBT
    elif True not in verdicts:
        yield ValidationError("", context=reasons)


def check_if(validator: Subschema, condition: Any, value: object, schema: Any) -> Iterator[Any]:
    def branch(name: str) -> Iterator[Any]:
        if name in schema:
            yield from validator.descend(value, schema[name])

    if (holds := _verdict(validator.descend(value, condition))) is not None:
        yield from branch("then" if holds else "else")
        return
    errors = list(branch("then"))
    verdicts = {_verdict(errors), _verdict(branch("else"))}
    if verdicts != {True}:
        yield from errors if verdicts == {False} else [DOUBT]


def check_contains(validator: Subschema, rule: Any, value: object, schema: Any) -> Iterator[Any]:
    if not isinstance(value, list):
        return
    limits = schema if "unevaluatedItems" in validator.keywords else {}  # since draft 2019
    least, most = limits.get("minContains", 1), limits.get("maxContains", len(value))
    sure_count = possible_count = 0
    for item in value:
        if sure_count >= least and most >= len(value):
            return
        holds = _verdict(validator.descend(item, rule))
        sure_count += holds is True
        possible_count += holds is not False
    if sure_count > most:
        yield ValidationError("", validator="maxContains", validator_value=most)
    elif 0 < possible_count < least:
        yield ValidationError("", validator="minContains", validator_value=least)
    elif possible_count < least:
        yield ValidationError("")
    elif sure_count < least or possible_count > most:
        yield DOUBT


def check_unevaluated(
    kind: type[Any], validator: Subschema, rule: Any, value: Any, schema: Any
) -> Iterator[Any]:
    """Check `unevaluatedProperties` if `kind` is dict, and `unevaluatedItems` if it is list."""
    if not isinstance(value, kind):
        return
    others = {k: v for k, v in schema.items() if k != _unevaluated_keyword(value)}
    is_sure_by_step: dict[str | int, bool] = {}
    for step, is_sure in _evaluated(validator, others, value):
        is_sure_by_step[step] = is_sure or is_sure_by_step.get(step, False)
    for step in _steps(value):
        if step not in is_sure_by_step and rule is False:
            yield ValidationError("")
            return
        if not is_sure_by_step.get(step):
            errors = validator.descend(value[step], rule, path=step)
            yield from perhaps(errors) if step in is_sure_by_step else errors


def _evaluated(validator: Subschema, schema: Any, value: Any) -> Iterator[tuple[str | int, bool]]:
    """Yield the names or indexes that a schema may evaluate, each with whether it surely does."""
    if not isinstance(schema, dict):
        return
    spend(3 + len(value) // 4)
    if isinstance(value, dict):
        listed, rest = schema.get("properties", {}), ["additionalProperties"]
    elif isinstance(items := schema.get("items"), list):  # as before draft 2020
        listed, rest = range(len(items)), ["additionalItems"]
    else:
        first = schema.get("prefixItems", ()) if "prefixItems" in validator.keywords else ()
        listed, rest = range(len(first)), ["items"]
    takes_all = any(each in schema for each in (*rest, _unevaluated_keyword(value)))
    yield from ((step, True) for step in _steps(value) if takes_all or step in listed)
    for index, item in enumerate(value) if isinstance(value, list) and "contains" in schema else ():
        if (holds := _verdict(validator.descend(item, schema["contains"]))) is not False:
            yield index, bool(holds)
    for keyword in ("$ref", "$dynamicRef", "$recursiveRef"):
        if keyword in schema and keyword in validator.keywords:
            spend(3)
            if keyword == "$recursiveRef":
                there = validator.resolve_recursive()
            else:
                there = validator.resolve(schema[keyword], is_dynamic=keyword == "$dynamicRef")
            yield from _evaluated(there, there.schema, value)
    for subschema, applies in _in_place(validator, schema, value):
        if applies is not False and isinstance(subschema, dict):
            there = validator.enter(subschema)
            for step, is_sure in _evaluated(there, subschema, value):
                yield step, is_sure and bool(applies)


def _in_place(validator: Subschema, schema: Any, value: Any) -> Iterator[tuple[Any, bool | None]]:
    """Yield the subschemas for the same value, each with whether its evaluations count.

    One that must hold counts without a verdict, since the value is refused anyway if it fails.
    """
    yield from ((each, True) for each in schema.get("allOf", ()))
    for name, each in schema.get("dependentSchemas", {}).items():
        yield each, isinstance(value, dict) and name in value
    for each in (*schema.get("anyOf", ()), *schema.get("oneOf", ())):
        yield each, _verdict(validator.descend(value, each))
    if "if" in schema:
        holds = _verdict(validator.descend(value, schema["if"]))
        yield schema["if"], holds
        yield schema.get("then"), holds
        yield schema.get("else"), None if holds is None else not holds


def _unevaluated_keyword(value: object) -> str:
    return "unevaluatedProperties" if isinstance(value, dict) else "unevaluatedItems"


def _steps(value: dict[str, object] | list[object]) -> Iterable[str | int]:
    return value if isinstance(value, dict) else range(len(value))


def _verdicts(
    validator: Subschema, options: Any, value: object, reasons: list[Any]
) -> Iterator[bool | None]:
    """Yield the verdict of each option, and add its certain errors to `reasons`."""
    for index, option in enumerate(options):
        errors = list(validator.descend(value, option, schema_path=index))
        reasons += certain(errors)
        yield _verdict(errors)


def _verdict(errors: Iterable[Any]) -> bool | None:
    holds: bool | None = True
    for error in errors:
        if error is not DOUBT:
            return False
        holds = None
    return holds
