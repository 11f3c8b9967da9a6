"""Avro. Schemas follow the rules of Apache Avro for Java."""

from typing import TYPE_CHECKING, Self

from kbroker.services.registry.formats.parsed import Mode, Payload, Variant
from kbroker.services.registry.schema import load_json

from .compatibility import Comparison
from .decoding import Reader
from .encoding import Writer
from .finite import check_finite
from .model import Parser
from .text import Printer
from .unions import Unions

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.services.registry.formats.parsed import Imports


class AvroSchema:
    """See `Parsed`."""

    tolerated = ""

    def __init__(self, text: str, imports: Imports, mode: Mode) -> None:
        self._unions = Unions()
        try:
            self._parse(Parser(), text, imports, mode)
        except ValueError:
            if mode is not Mode.STORED:
                raise
            # Up to 0.4.0, the fields of an `error` were in the namespace around it.
            self._parse(Parser(errors_have_namespaces=False), text, imports, mode)

    def _parse(self, parser: Parser, text: str, imports: Imports, mode: Mode) -> None:
        for imported in dict.fromkeys(content for _, content in imports):
            parser.parse(imported, Mode.STORED)
        self._imported = list(parser.named)
        self._root = parser.parse(text, mode)
        self.text = self.serialized = self._print(normalize=False)
        if mode is not Mode.STORED:
            load_json(self.text)  # a definition moves to its first use, which can be too deep
            check_finite(self._root)

    def _print(self, *, normalize: bool) -> str:
        return Printer(self._imported, normalize=normalize).text(self._root)

    def normalized(self) -> str:
        return self._print(normalize=True)

    def compare(self, writer: Self, *, is_lenient: bool = False) -> Iterator[str]:
        yield from Comparison().check(self._root, writer._root)

    def decode(self, payload: bytes, variant: Variant | None = None) -> object:
        return Reader(payload, self._unions, (variant or Variant()).branches).decode(self._root)

    def encode(self, value: object, variant: Variant) -> Payload:
        return Payload(Writer(self._unions, variant).encode(self._root, value))

    def canonical(self, payload: bytes) -> Payload:
        return Payload(payload)
