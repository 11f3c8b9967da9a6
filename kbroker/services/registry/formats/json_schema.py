"""JSON Schema, drafts 4 to 2020-12."""

from __future__ import annotations

import json
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Self

from kbroker.services.registry.schema import load_json

from .json_compatibility import Comparison
from .json_model import Loader
from .json_references import root_scope
from .json_text import print_json
from .parsed import Mode

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .parsed import Imports


class JsonSchema:
    """See `Parsed`."""

    tolerated = ""

    def __init__(self, text: str, imports: Imports, mode: Mode) -> None:
        self._document = _load(text)
        self.text = self.serialized = print_json(self._document)
        try:
            scope = root_scope(self._document, {name: _load(each) for name, each in imports})
        except (TypeError, AttributeError) as error:  # such as a nested $schema that is no string
            raise ValueError(f"it is not a JSON Schema: {error}") from error
        loader = Loader(scope.draft, is_strict=mode is not Mode.STORED)
        self._root = loader.load(self._document, scope)

    def normalized(self) -> str:
        return print_json(self._document, sort=True)

    def compare(self, writer: Self, *, is_lenient: bool = False) -> Iterator[str]:
        yield from Comparison(is_lenient=is_lenient).reasons(writer._root, self._root)

    def decode(self, payload: bytes) -> object:
        return json.loads(payload)


def _load(text: str) -> Any:
    if not isinstance(load_json(text), dict | bool):
        raise ValueError("a JSON Schema must be an object or a boolean.")
    try:
        return json.loads(text, parse_float=Decimal)  # 1.50 keeps its digits
    except ArithmeticError as error:
        raise ValueError("it has a number with too large an exponent.") from error
