"""Varints against the definition, at every length."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.wire import varint
from kbroker.wire.errors import ProtocolError


@given(st.integers(0, 2**32 - 1))
def test_an_unsigned_varint_round_trips(value: int) -> None:
    encoded = varint.encode_unsigned(value)
    assert len(encoded) == max(1, -(-value.bit_length() // 7))
    assert varint.decode_unsigned(b"." + encoded + b".", 1) == (value, 1 + len(encoded))


@pytest.mark.parametrize(
    ("value", "encoded"),
    [
        (0, "00"),
        (127, "7f"),
        (128, "8001"),
        (300, "ac02"),
        (16383, "ff7f"),
        (16384, "808001"),
        (2**32 - 1, "ffffffff0f"),
    ],
)
def test_unsigned_varints_are_encoded_as_kafka_encodes_them(value: int, encoded: str) -> None:
    assert varint.encode_unsigned(value).hex() == encoded


@pytest.mark.parametrize(
    "encoded", ["", "80", "ffff", "ffffffff", "ffffffff10", "8080808080", "808080808001"]
)
def test_a_truncated_or_overlong_varint_raises_a_protocol_error(encoded: str) -> None:
    with pytest.raises(ProtocolError):
        varint.decode_unsigned(bytes.fromhex(encoded), 0)


def test_a_non_minimal_varint_is_accepted() -> None:
    """Kafka accepts it too."""
    assert varint.decode_unsigned(b"\x81\x00", 0) == (1, 2)
