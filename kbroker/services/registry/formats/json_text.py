"""Prints JSON as Jackson does, since clients compare schemas by their text."""

import json
import re
from decimal import Decimal
from json.encoder import encode_basestring
from typing import Any, Final

from kbroker.services.registry.budget import spend

_WORDS: Final = {None: "null", True: "true", False: "false"}


def print_json(value: Any, *, sort: bool = False) -> str:
    """Print without spaces. A float is printed as Java's double, and a Decimal as BigDecimal."""
    if "\\" not in (text := _printed(value, sort)):
        return text
    spend(text.count("\\"))
    return re.sub(r"\\(?:u(....)|.)", lambda m: f"\\u{m[1].upper()}" if m[1] else m[0], text)


def _printed(value: Any, sort: bool) -> str:
    if isinstance(value, str):
        return encode_basestring(value)
    if type(value) is int:
        return str(value)
    if isinstance(value, dict):
        keys = sorted_keys(value) if sort else value
        pairs = [f"{encode_basestring(key)}:{_printed(value[key], sort)}" for key in keys]
        return _joined("{", pairs, "}")
    if isinstance(value, list):
        return _joined("[", [_printed(each, sort) for each in value], "]")
    if isinstance(value, Decimal):
        return str(value or value.copy_abs())
    if isinstance(value, float) and value and not 1e-3 <= abs(value) < 1e7:
        mantissa, exponent = f"{Decimal(repr(value)).normalize():E}".split("E")
        return f"{mantissa}{'' if '.' in mantissa else '.0'}E{int(exponent)}"
    return _WORDS[value] if value is None or isinstance(value, bool) else json.dumps(value)


def sorted_keys(fields: dict[str, Any]) -> list[str]:
    """Sort keys as Java sorts strings."""
    return sorted(fields, key=lambda key: key.encode("utf-16-be"))


def _joined(opening: str, items: list[str], closing: str) -> str:
    if len(text := ",".join(items)) >= 512:
        spend(sum(map(len, items)) // 512)  # each level of nesting copies them
    return f"{opening}{text}{closing}"
