"""The identity of a client (Kafka's KafkaPrincipal)."""

from dataclasses import dataclass, field
from typing import Final

USER: Final = "User"


@dataclass(frozen=True, slots=True)
class Principal:
    """A user or another kind of identity. Two are equal if their type and name are."""

    name: str
    type: str = USER
    # Whether the client logged in with a delegation token, and so may not ask for another one.
    is_token_authenticated: bool = field(default=False, compare=False)

    def __str__(self) -> str:
        """Return the form that ACLs and `super.users` use, such as `User:alice`."""
        return f"{self.type}:{self.name}"

    @classmethod
    def parse(cls, text: str) -> Principal:
        """Parse `Type:name`. Raises ValueError if the text has no colon."""
        kind, colon, name = text.partition(":")
        if not colon:
            raise ValueError(f"{text!r} is not a principal: expected TYPE:NAME, such as User:alice")
        return cls(name, kind)


# The principal of a connection without SASL and without a client certificate.
ANONYMOUS: Final = Principal("ANONYMOUS")
# The principal of the test operations, which enter a broker in its process. No login yields it.
CONTROL: Final = Principal("control", "Kbroker")
