"""What each format provides."""

from dataclasses import dataclass, field
from enum import IntEnum, auto
from typing import TYPE_CHECKING, NamedTuple, Protocol, Self

if TYPE_CHECKING:
    from collections.abc import Iterator

# The name and text of every referenced schema, each after those that it refers to.
type Imports = tuple[tuple[str, str], ...]


class Mode(IntEnum):
    """How strictly a parser checks a schema."""

    NEW = auto()  # as Confluent's registry checks a schema that is being registered
    NEW_WITH_ANY_DEFAULTS = auto()  # the same, but Avro defaults need not fit their types
    STORED = auto()  # accepts the above, and all that an earlier release stored


@dataclass(slots=True)
class Variant:
    """What a JSON value does not tell about its payload. Decoding fills it in for encoding."""

    message: str | None = None  # of Protobuf, unless it is the first in the schema
    # The branches of Avro unions by JSON Pointer, where the value alone might select another.
    branches: dict[str, str] = field(default_factory=dict)
    decimals: str | None = None  # "text" or "bytes": what the string of an Avro decimal holds


class Payload(NamedTuple):
    """What follows the schema id."""

    content: bytes
    indexes: bytes = b""  # of a Protobuf message. They precede the content, or join the id's header


class Parsed(Protocol):
    """A valid schema. Constructors take a text, its Imports and a Mode, and raise ValueError.

    Constructors and methods spend from the caller's budget, and may raise TooCostly.
    """

    # Confluent's canonical text, which is stored, returned and compared in lookups.
    # It does not depend on the mode.
    text: str
    serialized: str  # as `format=serialized` returns it
    tolerated: str  # why Confluent's registry would refuse the text, or empty

    def normalized(self) -> str:
        """Return the text that takes the place of `text` with `normalize`."""

    def compare(self, writer: Self, *, is_lenient: bool = False) -> Iterator[str]:
        """Yield the reasons why this schema may fail to read the writer's data.

        `is_lenient` selects the compatibility policy LENIENT. Only JSON Schema has more than one.
        """

    def decode(self, payload: bytes, variant: Variant | None = None) -> object:
        """Convert what follows the schema id to a JSON value. Raises ValueError if it is wrong."""

    def encode(self, value: object, variant: Variant) -> Payload:
        """Undo `decode`. Raises ValueError, which names the field that does not fit.

        Beside JSON's own types, the value may contain Decimals and bytes.
        """

    def canonical(self, payload: bytes) -> Payload:
        """Return a payload that `decode` accepts in the layout of `encode`, with all its data."""
