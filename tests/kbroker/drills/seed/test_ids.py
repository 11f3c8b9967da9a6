import io
import struct

import avro.io
import avro.schema
import pytest
from google.protobuf import wrappers_pb2

from kbroker.common.inputs import UserError
from kbroker.drills.seed.ids import (
    END,
    FIRST_MAX,
    FIRST_MIN,
    ID_MARK,
    ROUND_MARK,
    Ids,
    mark_placeholders,
)
from tests.kbroker.drills.samples import FIRST_ID


def in_avro(kind, value):
    fields = [{"name": "id", "type": kind}, {"name": "to", "type": "string"}]
    schema, written = {"type": "record", "name": "Order", "fields": fields}, io.BytesIO()
    writer = avro.io.DatumWriter(avro.schema.make_avsc_object(schema))
    writer.write({"id": value, "to": "bob"}, avro.io.BinaryEncoder(written))
    return written.getvalue()


ENCODINGS = {
    "json": lambda n: b'{"id": %d, "total": 12}' % n,
    "text": lambda n: f"é-{n}".encode(),
    "among digits": lambda n: b"00%d7" % n,
    "twice": lambda n: b"%d,%d" % (n, n),
    "long": lambda n: struct.pack(">q", n),
    "fixed64": lambda n: b"\x09" + struct.pack("<q", n),
    "protobuf int64": lambda n: wrappers_pb2.Int64Value(value=n).SerializeToString(),
    "protobuf string": lambda n: wrappers_pb2.StringValue(value=f"o-{n}").SerializeToString(),
    "avro int": lambda n: in_avro("int", n),
    "avro string": lambda n: in_avro("string", str(n)),
}


def issued(first=FIRST_ID, copies=300):
    ids = Ids(first, 3)
    assert [ids.new_copy() for _ in range(copies)] == list(range(copies))
    return ids


@pytest.mark.parametrize("first", [FIRST_MIN + 4321, FIRST_MAX - 4321])
@pytest.mark.parametrize("encoding", ENCODINGS)
def test_an_id_is_found_and_translated_in_its_own_encoding(encoding, first):
    ids, encode = issued(first), ENCODINGS[encoding]
    number = ids.round_of(299) + 3
    assert (ids.copies_in(encode(number)), ids.numbers_in(encode(number), 299)) == ({299}, {number})
    assert ids.translate(encode(number), 299, 0) == encode(first + 3)


@pytest.mark.parametrize("first", [FIRST_ID, FIRST_MIN + 0x414141, END - 0xBEBEBF])
def test_a_key_of_kafkas_integer_serializer_is_found_even_if_its_bytes_are_letters(first):
    assert issued(first).copies_in(struct.pack(">i", first + 5)) == {1}


@pytest.mark.parametrize("content", [None, b"", b"399999999", b"400000008", b"40000000"])
def test_a_number_that_was_not_handed_out_is_no_id(content):
    assert issued(copies=2).copies_in(content) == set()


def test_translating_leaves_the_ids_of_other_copies_alone():
    assert issued().translate(b"400000005 400000009", 1, 0) == b"400000001 400000009"


def test_ids_that_have_run_out_are_an_error():
    with pytest.raises(UserError, match="run out"):
        issued(END - 9, copies=2).new_copy()


def test_only_id_and_round_in_double_braces_are_placeholders():
    marked = mark_placeholders("{{id}} {{ round }} {id} {{other}}")
    assert marked == f"{ID_MARK} {ROUND_MARK} {{id}} {{{{other}}}}"
