"""A principal as an Envelope carries it (Kafka's DefaultKafkaPrincipalBuilder)."""

from typing import Final

from kbroker.wire import codec
from kbroker.wire.errors import ProtocolError
from kbroker.wire.records.default_principal_data import DefaultPrincipalData

from .principal import Principal

_VERSION: Final = 0
_PREFIX: Final = _VERSION.to_bytes(2, "big")


def encode_principal(principal: Principal) -> bytes:
    record = DefaultPrincipalData(
        type=principal.type,
        name=principal.name,
        token_authenticated=principal.is_token_authenticated,
    )
    return _PREFIX + codec.encode(record, _VERSION)


def decode_principal(encoded: bytes) -> Principal:
    """Decode a principal. Raises ProtocolError if it is malformed or has an unknown version."""
    if encoded[: len(_PREFIX)] != _PREFIX:
        raise ProtocolError("unknown version of a serialized principal")
    record = codec.decode(DefaultPrincipalData, _VERSION, memoryview(encoded), len(_PREFIX))
    return Principal(record.name, record.type, record.token_authenticated)
