"""Writes a JSON value as Avro.

The writers of `avro` and `fastavro` do not serve: they cannot be given a budget, and take values
that do not fit, such as 1.5 for a long, or a decimal of another scale.

If several branches of a union fit, it prefers int or long for 5, double for 5.0, a string or an
enum for text, and a record for an object, even one that looks like a choice of branch.

A Python float fits a decimal only if it has at most 15 digits, counting all the schema's decimal
places. Java prints a decimal as the bytes of its unscaled number, which can look like another
number: 0.50 at scale 2 is "2". So by default a plain string is read as text, one in a union's
branch as bytes, and one that could be misread is refused. A JSON number is always a number.
"""

import math
import re
from decimal import Decimal
from typing import TYPE_CHECKING, Final

from kbroker.services.registry.budget import spend
from kbroker.services.registry.formats.misfit import (
    Misfit,
    UnknownField,
    must_be,
    pointer,
    shown,
    steps,
)
from kbroker.services.registry.formats.number_text import NOT_FINITE
from kbroker.storage.record.varint import append_varint

from .logical import (
    REALS,
    decimal_bytes,
    logical_type,
    named_decimal_form,
    raw_decimal_problem,
    temporal_number,
)
from .model import NO_DEFAULT
from .unions import branch_name

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.services.registry.formats.misfit import Path
    from kbroker.services.registry.formats.parsed import Variant

    from .model import Type
    from .unions import Unions

LISTED_MAX: Final = 10  # symbols or branches in an error
_UUID: Final = re.compile(r"[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}")


class Writer:
    """Writes one value."""

    def __init__(self, unions: Unions, variant: Variant) -> None:
        self._unions = unions
        self._branches = variant.branches
        self._decimals = variant.decimals
        self._converted_count = 0  # of numbers such as 5.0 that were written as whole numbers
        self._unmet = dict.fromkeys(variant.branches)  # or a mistyped pointer would be ignored
        self._out = bytearray()
        # A default in a schema has the form of the underlying type, whatever its logical type.
        self._is_in_default = False

    def encode(self, root: Type, value: object) -> bytes:
        """Return the payload. Raises Misfit or TooCostly."""
        if root.kind == "bytes":  # serializers write these without a length
            self._out += self._content(root, value, None)
        else:
            self._write(root, value, None)
        if self._unmet:
            place = shown(next(iter(self._unmet)))
            raise Misfit(None, f"has no union at {place}, for which a branch is given")
        return bytes(self._out)

    def _write(self, node: Type, value: object, path: Path) -> None:
        spend(3)
        _WRITE[node.kind](self, node, value, path)

    def _logical_type(self, node: Type) -> str | None:
        return None if self._is_in_default else logical_type(node)

    def _write_null(self, node: Type, value: object, path: Path) -> None:
        if value is not None:
            raise must_be(path, "null", value)

    def _write_boolean(self, node: Type, value: object, path: Path) -> None:
        if not isinstance(value, bool):
            raise must_be(path, "true or false", value)
        self._out.append(value)

    def _write_integer(self, node: Type, value: object, path: Path) -> None:
        if isinstance(value, str) and (logical := self._logical_type(node)):
            value = temporal_number(logical, value, path)
        limit = 2**31 if node.kind == "int" else 2**63
        number = value if type(value) is int else _whole(value, path)
        if not -limit <= number < limit:
            raise must_be(path, f"from {-limit} to {limit - 1}", value)
        self._converted_count += number is not value
        append_varint(self._out, int(number))

    def _write_real(self, node: Type, value: object, path: Path) -> None:
        is_number = type(value) in (int, float, Decimal)
        if not is_number and value not in NOT_FINITE:
            raise must_be(path, "a number", value)
        try:
            number = float(str(value))
            if math.isinf(number) and type(value) in (int, Decimal):
                raise OverflowError
            self._out += REALS[node.kind].pack(number)
        except OverflowError:
            raise Misfit(path, f"is too large for a {node.kind}") from None

    def _write_string(self, node: Type, value: object, path: Path) -> None:
        if not isinstance(value, str):
            raise must_be(path, "a string", value)
        if node.properties and self._logical_type(node) == "uuid" and not _UUID.fullmatch(value):
            raise must_be(path, "a UUID", value)
        spend(0, len(value))
        try:
            content = value.encode()
        except UnicodeEncodeError:
            raise Misfit(path, "contains half of a surrogate pair") from None
        append_varint(self._out, len(content))
        self._out += content

    def _content(self, node: Type, value: object, path: Path) -> bytes:
        """Convert the value of a `bytes` or a `fixed`."""
        if self._logical_type(node) == "decimal":
            return _decimal(node, value, self._decimals, path)
        return _bytes(value, path)

    def _write_bytes(self, node: Type, value: object, path: Path) -> None:
        self._write_content(node, self._content(node, value, path), path)

    def _write_content(self, node: Type, content: bytes, path: Path) -> None:
        spend(0, len(content))
        if node.kind == "bytes":
            append_varint(self._out, len(content))
        elif len(content) != node.size:
            raise Misfit(path, f"must have {node.size} bytes, not {len(content)}")
        self._out += content

    def _write_symbol(self, node: Type, value: object, path: Path) -> None:
        spend(len(node.symbols) // 64)
        if not isinstance(value, str) or value not in node.symbols:
            raise must_be(path, f"one of {_listed(node.symbols)}", value)
        append_varint(self._out, node.symbols.index(value))

    def _write_record(self, node: Type, fields: object, path: Path) -> None:
        if not isinstance(fields, dict):
            raise must_be(path, "an object", fields)
        names, step_count = node.field_names, (len(node.fields) + len(fields)) // 8
        try:
            if not (fields.keys() <= names.keys() or self._is_in_default):
                raise UnknownField(path, next(each for each in fields if each not in names), names)
            for each in node.fields:
                if (name := each.name) in fields:
                    step_count += 3  # as `_write` would, whose calls take a third of the time
                    _WRITE[each.type.kind](self, each.type, fields[name], (path, name))
                elif each.default is NO_DEFAULT:
                    raise Misfit((path, name), "is missing, and has no default")
                else:
                    self._write_default(each.type, each.default, (path, name))
        finally:
            spend(step_count)

    def _write_default(self, node: Type, default: object, path: Path) -> None:
        was_in_default, self._is_in_default = self._is_in_default, True
        try:
            self._write(node, default, path)
        except Misfit:
            raise Misfit(path, "is missing, and its default does not fit its type") from None
        finally:
            self._is_in_default = was_in_default

    def _write_items(self, node: Type, items: object, path: Path) -> None:
        if not isinstance(items, dict if node.kind == "map" else list):
            raise must_be(path, "an object" if node.kind == "map" else "a list", items)
        assert isinstance(items, (list, dict))
        if items:
            append_varint(self._out, len(items))
        for step, item in items.items() if isinstance(items, dict) else enumerate(items):
            if isinstance(step, str):
                self._write_string(node, step, (path, step))
            self._write(node.members[0], item, (path, step))
        self._out.append(0)

    def _write_union(self, union: Type, value: object, path: Path) -> None:
        start, converted_count, failures = len(self._out), self._converted_count, []
        attempts, second_best = self._attempts(union, value, path), b""
        for index, content in attempts:
            is_named = content is not value
            try:
                append_varint(self._out, index)
                branch = union.members[index]
                if is_named and isinstance(content, str):
                    self._write_named_text(branch, content, path)
                else:
                    self._write(branch, content, path)
            except Misfit as failure:
                depth = len(steps(failure.path))
                spend(5 + depth // 8)
                # The branch that is meant is probably one that was named, or that got furthest.
                is_known = not isinstance(failure, UnknownField)
                failures.append(((is_named, depth, is_known), failure))
            else:
                if self._converted_count == converted_count or is_named or len(attempts) == 1:
                    return
                # It has 5.0 where it needs a whole number. A later branch may take that as it is.
                second_best = second_best or bytes(self._out[start:])
                spend(1 + len(second_best) // 4096)
            self._converted_count = converted_count
            del self._out[start:]
        if second_best:
            self._converted_count += 1
            self._out += second_best
        elif failures:
            raise max(failures, key=lambda each: each[0])[1]
        else:
            raise must_be(path, f"one of the types {_branch_names(union)}", value)

    def _write_named_text(self, branch: Type, text: str, path: Path) -> None:
        if self._decimals is None and logical_type(branch) == "decimal":
            content = _decimal(branch, text, named_decimal_form(branch, text, path), path)
            self._write_content(branch, content, path)
        else:
            self._write(branch, text, path)

    def _attempts(self, union: Type, value: object, path: Path) -> list[tuple[int, object]]:
        """List the branches to try, each with its value."""
        if self._is_in_default:
            spend(len(union.members) // 8)
            return [(index, value) for index in range(len(union.members))]
        if self._branches and (name := self._branches.get(place := pointer(path))) is not None:
            self._unmet.pop(place, None)
            if (named := self._unions.named(union, name)) is None:
                raise Misfit(path, f"has no branch {name:.100}, but {_branch_names(union)}")
            return [(named, value)]
        attempts = [(index, value) for index in self._unions.candidates(union, value)]
        spend(len(attempts) // 8)
        if (wrapped := self._unions.unwrapped(union, value)) is not None:
            # A map takes any name, so it comes last.
            records = sum(union.members[index].kind == "record" for index, _ in attempts)
            attempts.insert(records, wrapped)
        return attempts


_WRITE: Final[dict[str, Callable[[Writer, Type, object, Path], None]]] = {
    "null": Writer._write_null,
    "boolean": Writer._write_boolean,
    **dict.fromkeys(("int", "long"), Writer._write_integer),
    **dict.fromkeys(REALS, Writer._write_real),
    "string": Writer._write_string,
    **dict.fromkeys(("bytes", "fixed"), Writer._write_bytes),
    "enum": Writer._write_symbol,
    "record": Writer._write_record,
    **dict.fromkeys(("array", "map"), Writer._write_items),
    "union": Writer._write_union,
}


def _whole(value: object, path: Path) -> Decimal:
    """Check a number with a point or an exponent. Java takes it too, if it is whole."""
    number = Decimal(value) if isinstance(value, float | Decimal) else None
    if number is None or not number.is_finite() or number != number.to_integral_value():
        raise must_be(path, "a whole number", value)
    if isinstance(value, float) and abs(value) >= 2**53:
        raise Misfit(path, "is a float that may have been rounded, so give it as a whole number")
    return number


def _decimal(node: Type, value: object, form: str | None, path: Path) -> bytes:
    if form != "bytes" or not isinstance(value, str):
        return decimal_bytes(node, value, path)
    content = _bytes(value, path)
    if (problem := raw_decimal_problem(node, content)) is not None:
        raise Misfit(path, problem)
    return content


def _bytes(value: object, path: Path) -> bytes:
    if isinstance(value, bytes):
        return value
    try:
        if isinstance(value, str):
            return value.encode("latin-1")
    except UnicodeEncodeError:
        pass
    raise must_be(path, "a string with one character up to \\u00ff for each byte", value)


def _branch_names(union: Type) -> str:
    return _listed([branch_name(each) for each in union.members[: LISTED_MAX + 1]])


def _listed(names: Sequence[str]) -> str:
    more = ", ..." if len(names) > LISTED_MAX else ""
    return ", ".join(f"{each:.100}" for each in names[:LISTED_MAX]) + more
