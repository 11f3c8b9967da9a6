"""The definition of a configuration key, with everything that is known of it.

A key is a typed descriptor of the class that holds it: `config.num_partitions` is an int to mypy,
and `BrokerConfig.num_partitions` is the key itself. The attribute is Kafka's name with `_` for `.`.
A key without a sentence of documentation has no effect here. It is known, checked and shown, and
the broker says so at a start that sets it.
"""

from enum import Enum
from typing import TYPE_CHECKING, NamedTuple, cast, overload

from kbroker.config.errors import ConfigError

from .validators import ListOf
from .values import ConfigType, Value, parse

if TYPE_CHECKING:
    from .validators import Validator

Strings = tuple[str, ...]


class Scope(Enum):
    """Where a broker key can be set besides the properties file (DynamicBrokerConfig)."""

    READ_ONLY = "read-only"
    PER_BROKER = "per-broker"
    CLUSTER_WIDE = "cluster-wide"


READ_ONLY, PER_BROKER, CLUSTER_WIDE = Scope
_, BOOLEAN, STRING, INT, SHORT, LONG, DOUBLE, LIST, CLASS, PASSWORD = ConfigType


class Synonym(NamedTuple):
    """A broker key that gives another key its value; `factor` converts its unit."""

    name: str
    factor: int = 1


class Key[T: Value]:
    """One key.

    `synonyms`: the broker keys that are read for it, best first (a broker key's own name among
    them); empty where there is only the key itself.
    """

    __slots__ = (
        "attribute",
        "default",
        "doc",
        "internal",
        "name",
        "scope",
        "synonyms",
        "type",
        "validator",
    )

    def __init__(
        self,
        name: str,
        config_type: ConfigType,
        default: T,
        validator: Validator | None = None,
        *,
        doc: str = "",
        scope: Scope = READ_ONLY,
        synonyms: tuple[Synonym, ...] = (),
        internal: bool = False,
    ) -> None:
        self.name = name
        self.attribute = name.replace(".", "_")
        self.type = config_type
        self.default = default
        self.validator = validator
        self.doc = doc
        self.scope = scope
        self.synonyms = synonyms
        self.internal = internal

    @property
    def has_effect(self) -> bool:
        return self.doc != ""

    @property
    def is_sensitive(self) -> bool:
        return self.type is PASSWORD

    def parse(self, text: str) -> T:
        """Parse and validate `text`. Raises ConfigError if it is invalid."""
        value = parse(self.name, self.type, text)
        if isinstance(self.validator, ListOf) and isinstance(value, tuple):
            value = tuple(dict.fromkeys(value))  # repeated entries count once (KIP-1161)
        if self.validator is not None:
            self.validator(self.name, value)
        return cast("T", value)

    def parse_stored(self, text: str) -> T:
        """Parse a value from the metadata, which another release may have validated."""
        try:
            return self.parse(text)
        except ConfigError:
            return cast("T", parse(self.name, self.type, text))

    @overload
    def __get__(self, holder: None, owner: type[Keyed]) -> Key[T]: ...
    @overload
    def __get__(self, holder: Keyed, owner: type[Keyed]) -> T: ...
    def __get__(self, holder: Keyed | None, owner: type[Keyed]) -> Key[T] | T:
        if holder is None:
            return self
        value = holder.resolve(self)
        # An instance attribute shadows this descriptor: the next read is a plain attribute read.
        holder.__dict__[self.attribute] = value
        return value


class Keyed:
    """A class whose attributes are Keys; in its instances they are the keys' values."""

    def resolve[T: Value](self, key: Key[T]) -> T:
        """Return the key's value in this configuration."""
        raise NotImplementedError


def keys_of(holder: type[Keyed]) -> dict[str, Key[Value]]:
    """Return the keys of `holder` and its bases by Kafka name, in order of definition."""
    found: dict[str, Key[Value]] = {}
    for base in reversed(holder.__mro__):
        for attribute in base.__dict__.values():
            if isinstance(attribute, Key):
                found[attribute.name] = attribute
    return found
