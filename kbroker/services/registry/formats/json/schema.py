"""JSON Schema, drafts 4 to 2020-12."""

import json
from decimal import Decimal
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final, Self

from kbroker.services.registry.formats.json_text import print_json
from kbroker.services.registry.formats.misfit import Misfit, shown
from kbroker.services.registry.formats.parsed import Mode, Payload
from kbroker.services.registry.schema import load_exactly, load_json

from .compatibility import Comparison
from .model import Loader
from .references import root_scope
from .validation import Validator

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.services.registry.formats.misfit import Path
    from kbroker.services.registry.formats.parsed import Imports, Variant

_EXACT: Final = frozenset((str, int, bool, type(None)))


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
        self._scope = scope
        self._texts = [self.text, *dict(imports).values()]
        loader = Loader(scope.draft, is_strict=mode is not Mode.STORED)
        self._root = loader.load(self._document, scope)

    def normalized(self) -> str:
        return print_json(self._document, sort=True)

    def compare(self, writer: Self, *, is_lenient: bool = False) -> Iterator[str]:
        yield from Comparison(is_lenient=is_lenient).reasons(writer._root, self._root)

    def decode(self, payload: bytes, variant: Variant | None = None) -> object:
        return load_exactly(payload)

    def encode(self, value: object, variant: Variant) -> Payload:
        exact = _exact(value, None)
        self._validator.check(exact)
        # JSON allows unpaired surrogates.
        return Payload(print_json(exact).encode(errors="backslashreplace"))

    def canonical(self, payload: bytes) -> Payload:
        return Payload(print_json(load_exactly(payload)).encode(errors="backslashreplace"))

    @cached_property
    def _validator(self) -> Validator:
        return Validator(self._document, self._scope, self._texts)


def _exact(value: object, path: Path) -> object:
    """Replace floats with Decimals. Raises Misfit for what JSON cannot express."""
    if isinstance(value, dict):
        return {
            name: each if type(each) in _EXACT else _exact(each, (path, name))
            for name, each in value.items()
        }
    if isinstance(value, list):
        return [
            each if type(each) in _EXACT else _exact(each, (path, index))
            for index, each in enumerate(value)
        ]
    if not isinstance(value, (float, Decimal, bytes)):
        return value
    if isinstance(value, bytes) or not (number := Decimal(str(value))).is_finite():
        raise Misfit(path, f"is {shown(value)}, which JSON cannot express")
    return number


def _load(text: str) -> Any:
    if not isinstance(load_json(text), dict | bool):
        raise ValueError("a JSON Schema must be an object or a boolean.")
    try:
        return json.loads(text, parse_float=Decimal)  # 1.50 keeps its digits
    except ArithmeticError as error:
        raise ValueError("it has a number with too large an exponent.") from error
