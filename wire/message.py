"""The base class of generated messages: equality, repr, and the data that codecs are made from.

A generated class lists its fields once, as data (`FIELDS`). One class represents all versions of a
message; a codec writes the fields that its version has.
"""

from typing import TYPE_CHECKING, Any, ClassVar, Final, Protocol


class SizedRange(Protocol):
    """Record bytes that are elsewhere, such as a range of a file; only their count is known."""

    def __len__(self) -> int: ...


type Blob = bytes | bytearray | memoryview | SizedRange

# Stands for "not given" in constructors, where None would mean Kafka's null.
UNSET: Final[Any] = object()

ZERO_UUID: Final = bytes(16)

_HIDDEN: Final = "[hidden]"
_SECRET_FIELDS: Final = (
    *("auth_bytes", "hmac", "salt", "salted_password", "server_key", "stored_key"),
    *("request_data", "response_data"),  # an Envelope may carry any of the others
)
_SECRET_KEY_PARTS: Final = ("password", "passphrase", "secret", "jaas", "keystore.key", "scram")


class Struct:
    """A group of fields. Not hashable: fields may change."""

    __slots__: ClassVar[tuple[str, ...]] = ()

    # (name, type, versions, options): see schema.py, which reads them.
    FIELDS: ClassVar[tuple[tuple[object, ...], ...]] = ()

    def __eq__(self, other: object) -> bool:
        if other.__class__ is not self.__class__:
            return NotImplemented
        return all(getattr(self, name) == getattr(other, name) for name in self.__slots__)

    def __repr__(self) -> str:
        fields = ", ".join(
            f"{name}={_HIDDEN if _is_secret(self, name) else repr(getattr(self, name))}"
            for name in self.__slots__
        )
        return f"{type(self).__name__}({fields})"


def names_of(fields: tuple[tuple[Any, ...], ...]) -> tuple[str, ...]:
    """Return the names in a struct's `FIELDS`, which are its slots."""
    return tuple([each[0] for each in fields])  # a generator would slow the start


def _is_secret(struct: Struct, field: str) -> bool:
    """Return whether a field may hold a secret, which no log may show."""
    if field == "value":  # of a configuration key, if the struct has a name
        return any(part in getattr(struct, "name", "") for part in _SECRET_KEY_PARTS)
    return field in _SECRET_FIELDS


class Message(Struct):
    """A whole message or record: a struct with versions of its own."""

    __slots__ = ()

    API_KEY: ClassVar[int | None] = None  # for records: the record type
    MIN_VERSION: ClassVar[int] = 0
    MAX_VERSION: ClassVar[int] = 0
    # Versions below MIN_VERSION that only older releases serve. The codecs know them too.
    REMOVED_VERSIONS: ClassVar[range] = range(0)
    FLEXIBLE: ClassVar[int | None] = None  # the first flexible version


if TYPE_CHECKING:

    class Request[ResponseT: Message](Message):
        """A request, parameterized by the class of its response."""

else:

    class Request(Message):
        """The runtime `Request["..."]`, which avoids the import cost of typing's generics."""

        __slots__ = ()

        def __class_getitem__(cls, response: str) -> type[Request]:
            return cls
