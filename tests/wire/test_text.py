"""Strings that are not UTF-8 are read as Java reads them."""

import pytest

from kbroker.wire import codec, reference
from kbroker.wire.messages.heartbeat import HeartbeatRequest
from kbroker.wire.messages.produce import ProduceRequest

# The results of `new String(bytes, UTF_8)` in Java 17, with ? for U+FFFD.
READINGS = {
    b"\xff\xfe": "??",
    b"a\xc3": "a?",
    b"\xc3\xa9\x80z": "é?z",
    b"\xe2\x82z": "?z",
    b"\xc0\xaf": "??",
    b"\xed\xa0\x80\xed\xb0\x80": "??",
    b"\xed\xa0z": "?z",
    b"\xed\x9f\xbf\xff": "\ud7ff?",
    b"\xf4\x90\x80\x80": "????",
    b"\xff" * 10922: "?" * 10922,
}


@pytest.mark.parametrize("decode", [codec.decode, reference.decode])
@pytest.mark.parametrize("raw", READINGS, ids=lambda raw: raw[:8].hex())
def test_each_malformed_sequence_becomes_a_replacement_character(decode, raw):
    text = READINGS[raw].replace("?", "\ufffd")
    field = len(raw).to_bytes(2) + raw
    assert decode(HeartbeatRequest, 0, field + bytes(6)).group_id == text
    assert decode(ProduceRequest, 3, field + bytes(10)).transactional_id == text
