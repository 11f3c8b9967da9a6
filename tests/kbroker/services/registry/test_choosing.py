"""Exported records in a seed whose schemas have other ids than where the records came from."""

import json
import re

import pytest

from kbroker.client.record_json.forms import bytes_json
from kbroker.common.inputs import UserError
from kbroker.harness.control.seed import read_seed
from kbroker.services.registry import encode_seed
from kbroker.services.registry.choosing import CHECKED_MAX
from kbroker.services.registry.encoding import schema_hash
from kbroker.services.registry.formats import source_of
from kbroker.services.registry.schema import Schema
from tests.kbroker.services.registry.clients import record
from tests.kbroker.services.registry.shop import write_seed


def avro(subject, **fields):
    return {"subject": subject, "type": "AVRO", "schema": record(**fields)}


def proto(subject, fields):
    text = f'syntax = "proto3"; message M {{ {fields} }}'
    return {"subject": subject, "type": "PROTOBUF", "schema": text}


def json_schema(subject, required):
    return {"subject": subject, "type": "JSON", "schema": {"required": [required]}}


def framed(schema_id, payload=b"\x0e"):
    return b"\0" + schema_id.to_bytes(4) + payload


def exported(value, **more):
    content = bytes_json(value) if isinstance(value, bytes) else value
    return {"topic": "t", "offset": 0, "timestamp_type": "CreateTime", "value": content, **more}


ORDER, PAYMENT = avro("t-value", id="int"), avro("payments-value", cents="int")
NAME, NEWER = avro("names-value", name="string"), avro("t-value", id="int", n=("int", 0))
RENAMED = avro("t-value", cents=("int", 0))
PROTO, OTHER_PROTO = proto("t-value", "int32 id = 1;"), proto("other", "string name = 2;")
SEVEN = b"\0\x08\7"


@pytest.fixture
def last(tmp_path):
    """Return a function that reads the last record of a seed."""
    return lambda *lines: read_seed(write_seed(tmp_path, lines), encode_seed).records["t"][-1]


@pytest.mark.parametrize(
    ("schemas", "payload", "old_id", "new_id"),
    [
        ([ORDER], b"\x0e", 2, 1),
        ([ORDER], b"\x0e", 100_001, 1),
        ([NAME, ORDER], b"\x0e", 1, 2),
        ([PAYMENT, ORDER], b"\x0e", 2, 2),
        ([ORDER, NEWER], b"\x0e", 2, 1),
        ([ORDER, NEWER], b"\x0e\2", 3, 2),
        ([OTHER_PROTO, PROTO], SEVEN, 1, 2),
        ([PROTO, proto("t-value", "int32 id = 1; int32 n = 2;")], SEVEN, 9, 1),
        ([json_schema("other", "cents"), json_schema("t-value", "id")], b'{"id": 7}', 1, 2),
    ],
)
def test_bytes_get_the_id_of_the_schema_that_they_fit(
    last, caplog, schemas, payload, old_id, new_id
):
    assert last(*schemas, exported(framed(old_id, payload))).value == framed(new_id, payload)
    assert not caplog.messages


def test_an_id_that_is_trusted_does_not_vouch_for_another(last):
    trusted = [exported(framed(1))] * CHECKED_MAX
    assert last(ORDER, *trusted, exported(framed(9))).value == framed(1)


def test_an_id_that_is_trusted_in_one_topic_is_still_checked_in_another(last):
    trusted = [exported(framed(2, b"\2a"), topic="names")] * CHECKED_MAX
    assert last(ORDER, NAME, *trusted, exported(framed(2))).value == framed(1)


def test_keys_and_ids_in_headers_are_renumbered_too(last):
    headers = [["__value_schema_id", bytes_json(framed(8, b"\0"))]]
    line = exported(SEVEN[1:], key=bytes_json(framed(9)), headers=headers)
    found = last(avro("t-key", id="int"), PROTO, line)
    assert (found.key, found.value) == (framed(1), SEVEN[1:])
    assert found.headers == [("__value_schema_id", framed(2, b"\0"))]


@pytest.mark.parametrize(
    ("schemas", "new_ids"), [([ORDER, PAYMENT], [1, 2]), ([ORDER, RENAMED, NAME], [2])]
)
def test_ambiguous_bytes_are_refused_with_lines_that_settle_it(last, schemas, new_ids):
    line = exported(framed(len(schemas)))
    with pytest.raises(UserError, match=rf"seed\.jsonl, line {len(schemas) + 1}: ") as raised:
        last(*schemas, line)
    fixes = re.findall(r"describe the topic with (\{.*?\})", str(raised.value))
    assert [last(*schemas, fix, line).value for fix in fixes] == list(map(framed, new_ids))


@pytest.mark.parametrize("line", [exported(framed(1)), exported('{"cents":7}', value_schema_id=7)])
def test_a_record_that_fits_only_another_subject_is_told_to_name_it(last, line):
    with pytest.raises(UserError, match='"value_subject": "payments-value"'):
        last(NAME, PAYMENT, line)
    assert last(NAME, PAYMENT, {"topic": "t", "value_subject": "payments-value"}, line).value == (
        framed(2)
    )


@pytest.mark.parametrize(
    ("schemas", "value", "warning"),
    [
        ([ORDER], framed(1, b"broken"), "No schema here fits it"),
        ([PAYMENT], framed(256), '"value_subject": "payments-value"'),
    ],
)
def test_bytes_without_a_schema_here_are_kept_with_one_warning(
    last, caplog, schemas, value, warning
):
    assert last(*schemas, exported(value), exported(value)).value == value
    (message,) = caplog.messages
    assert warning in message


UNKNOWN_FIELD = b"\0\x12\3abc"


@pytest.mark.parametrize(
    ("schemas", "value", "doubt"),
    [
        ([ORDER | {"subject": "a"}, PAYMENT], framed(2), "also fits version 1 of subject 'a'"),
        ([ORDER, RENAMED], framed(2), "also fits version 1 of subject 't-value'"),
        ([ORDER, NAME], framed(2, b"\2a"), "does not fit subject 't-value'"),
        ([PROTO], framed(1, UNKNOWN_FIELD), "has fields which that schema lacks"),
        ([ORDER | {"subject": "a"}], framed(1), "no subject of its topic has that schema"),
        ([], framed(2), "Register its schema in the seed"),
    ],
)
def test_an_id_that_may_mean_another_schema_is_kept_only_on_request(
    last, caplog, schemas, value, doubt
):
    with pytest.raises(UserError, match=doubt) as raised:
        last(*schemas, exported(value))
    (fix,) = re.findall(r"describe the topic with (\{.*?\})", str(raised.value))
    assert last(*schemas, fix, exported(value)).value == value
    assert last(*schemas, exported(value, keep_schema_ids=True)).value == value
    assert not caplog.messages


def test_protobuf_with_fields_that_its_named_subject_lacks_causes_one_warning(last, caplog):
    named, line = {"topic": "t", "value_subject": "t-value"}, exported(framed(1, UNKNOWN_FIELD))
    assert last(PROTO, named, line, line).value == framed(1, UNKNOWN_FIELD)
    (message,) = caplog.messages
    assert "version 1 of subject 't-value', which seems to lack some of its fields" in message


def test_protobuf_gets_the_id_of_a_schema_that_lacks_its_fields_only_if_that_is_named(last):
    line = exported(framed(9, UNKNOWN_FIELD))
    with pytest.raises(UserError, match='"value_subject": "t-value"'):
        last(PROTO, line)
    named = {"topic": "t", "value_subject": "t-value"}
    assert last(PROTO, named, line).value == framed(1, UNKNOWN_FIELD)


def test_the_order_of_protobuf_fields_causes_no_warning(last, caplog):
    last(proto("t-value", "int32 a = 1; int32 b = 2;"), exported(framed(9, b"\0\x10\2\x08\1")))
    assert not caplog.messages


def test_numbers_and_records_that_were_not_exported_keep_their_bytes(last, caplog):
    number = framed(396, b"\x80\x80\1")
    assert last(PAYMENT, exported(number)).value == number
    assert last(ORDER, {"topic": "t", "value": bytes_json(framed(9))}).value == framed(9)
    assert not caplog.messages


@pytest.mark.parametrize(
    ("schemas", "new_id"), [([ORDER], 1), ([ORDER, PAYMENT], 1), ([ORDER, NEWER], 1)]
)
def test_decoded_json_gets_the_version_of_its_topic_that_it_fits(last, schemas, new_id):
    assert last(*schemas, exported('{"id":7}', value_schema_id=2)).value == framed(new_id)


def test_a_hash_chooses_among_schemas_that_all_fit(last):
    schemas = [
        {"subject": s, "type": "AVRO", "schema": t} for s, t in [("a", '"int"'), ("b", '"long"')]
    ]
    wanted = schema_hash(source_of(Schema("AVRO", '"long"'), None))
    line = exported("7", value_schema_id=1, value_schema_hash=wanted)
    assert last(*schemas, line).value == framed(2)
    with pytest.raises(UserError, match=r"not registered here\. Register .* subject 't-value'"):
        last(schemas[0], line)


def test_a_hash_tells_apart_schemas_that_differ_only_in_what_they_import():
    source = source_of(Schema("AVRO", '"long"'), None)
    imports = [(("Item", json.dumps(record("Item", id=kind))),) for kind in ("int", "string")]
    assert len({schema_hash(source._replace(imports=each)) for each in imports}) == 2


@pytest.mark.parametrize(
    "fields",
    [
        {"offset": 0, "payload": {"id": 7}, "value_schema_id": 5},
        {"Offset": 0, "Value": '{"id":7}'},
        {"offset": 0, "content": '{"id":7}', "valueSerde": "SchemaRegistry", "valueSize": 6}
        | {"valueDeserializeProperties": {"schemaId": 1, "type": "AVRO"}},
    ],
)
def test_json_that_another_tool_has_decoded_is_encoded_again(last, fields):
    assert last(PAYMENT, ORDER, {"topic": "t"}, fields).value == framed(2)


def test_json_from_rpk_is_refused_until_its_form_is_named_if_its_topic_has_a_subject(last):
    line = {
        "topic": "t",
        "value": json.dumps({"id": 7}),
        "timestamp": 1,
        "partition": 0,
        "offset": 0,
    }
    with pytest.raises(UserError, match=r'"value_subject": "t-value".*"raw": true'):
        last(ORDER, line)
    assert last(ORDER, {"topic": "t", "raw": True}, line).value == b'{"id": 7}'
    with pytest.raises(UserError, match="the value has no schema id"):
        last(ORDER, {"topic": "t", "exported_by": "kbroker"}, line)
    assert last(ORDER, {"topic": "t", "value_subject": "t-value"}, line).value == framed(1)
