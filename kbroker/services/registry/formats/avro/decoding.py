"""Reads Avro as a JSON value.

Four bytes announce a million nulls, so each value is counted, and each name that is printed. The
readers of `avro` and `fastavro` cannot be given a budget.
"""

import math
from decimal import Decimal
from typing import TYPE_CHECKING, Final

from kbroker.services.registry.budget import spend
from kbroker.services.registry.formats.binary import Input
from kbroker.services.registry.formats.misfit import pointer
from kbroker.services.registry.schema import compact_json

from .logical import REALS, logical_type, temporal_json
from .unions import branch_name

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.services.registry.formats.misfit import Path

    from .model import Type
    from .unions import Unions


class Reader(Input):
    """Reads one value, and notes in `branches` those that its JSON does not tell."""

    def __init__(self, payload: bytes, unions: Unions, branches: dict[str, str]) -> None:
        super().__init__(payload)
        self._unions = unions
        self._branches = branches

    def decode(self, root: Type) -> object:
        """Return the value. Raises ValueError or TooCostly."""
        spend(3)
        if root.kind == "bytes":  # serializers write these without a length
            return self._content(root, len(self.payload))
        value = _READ[root.kind](self, root, None)
        if self.at < len(self.payload):
            raise ValueError("there are bytes after the end of the value")
        return value

    def _read_integer(self, node: Type, path: Path) -> object:
        if node.properties and (logical := logical_type(node)):
            return temporal_json(logical, self.read_long())
        return self.read_long()

    def _read_real(self, node: Type, path: Path) -> object:
        form = REALS[node.kind]
        (number,) = form.unpack(self.read(form.size))
        return number if math.isfinite(number) else compact_json(number)

    def _read_string(self, node: Type, path: Path) -> str:
        return self.read(self.read_long()).decode()

    def _content(self, node: Type, size: int) -> str:
        """Read the value of a `bytes` or a `fixed`."""
        if logical_type(node) != "decimal":
            return self.read(size).decode("latin-1")  # as in Avro's JSON encoding
        spend(size * size // 1024)  # converting it takes quadratic time
        if not size:
            raise ValueError("a decimal has no bytes")
        # It is not rounded to the precision, which not every writer keeps to.
        sign, digits, _ = Decimal(int.from_bytes(self.read(size), signed=True)).as_tuple()
        return str(Decimal((sign, digits, -node.properties.get("scale", 0))))

    def _read_index(self, count: int) -> int:
        if not 0 <= (index := self.read_long()) < count:
            raise ValueError(f"an enum or a union has no index {index}")
        return index

    def _read_symbol(self, node: Type, path: Path) -> str:
        symbol = node.symbols[self._read_index(len(node.symbols))]
        spend(0, len(symbol))
        return symbol

    def _read_record(self, node: Type, path: Path) -> object:
        spend(3 * len(node.fields), sum(map(len, node.field_names)))
        fields = {}
        for each in node.fields:
            fields[each.name] = _READ[each.type.kind](self, each.type, (path, each.name))
        return fields

    def _read_array(self, node: Type, path: Path) -> object:
        item, items = node.members[0], list[object]()
        for _ in self._blocks():
            items.append(_READ[item.kind](self, item, (path, len(items))))
        return items

    def _read_map(self, node: Type, path: Path) -> object:
        item, items, outer = node.members[0], {}, self._branches
        branches: dict[str, dict[str, str]] = {}  # by key, since only a key's last value counts
        for _ in self._blocks():
            key = self._read_string(node, path)
            self._branches = branches[key] = {}
            items[key] = _READ[item.kind](self, item, (path, key))
        for each in branches.values():
            outer |= each
        self._branches = outer
        return items

    def _blocks(self) -> Iterator[None]:
        """Yield before each item of an array or a map."""
        while count := self.read_long():
            if count < 0:
                self.read_long()  # the block's size
            for _ in range(abs(count)):
                spend(3)
                yield

    def _read_union(self, union: Type, path: Path) -> object:
        branch = union.members[index := self._read_index(len(union.members))]
        spend(3)
        value = _READ[branch.kind](self, branch, path)
        if not self._unions.is_obvious(union, value, index):
            place, name = pointer(path), branch_name(branch)
            spend(0, len(place) + len(name))
            self._branches[place] = name
        return value


_READ: Final[dict[str, Callable[[Reader, Type, Path], object]]] = {
    "null": lambda reader, node, path: None,
    "boolean": lambda reader, node, path: reader.read(1) == b"\1",
    "int": Reader._read_integer,
    "long": Reader._read_integer,
    "float": Reader._read_real,
    "double": Reader._read_real,
    "string": Reader._read_string,
    "bytes": lambda reader, node, path: reader._content(node, reader.read_long()),
    "fixed": lambda reader, node, path: reader._content(node, node.size),
    "enum": Reader._read_symbol,
    "record": Reader._read_record,
    "array": Reader._read_array,
    "map": Reader._read_map,
    "union": Reader._read_union,
}
