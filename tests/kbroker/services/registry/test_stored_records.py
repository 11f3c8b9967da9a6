"""Records of `_schemas` that kbroker 0.3.0 or Confluent's registry wrote."""

import json

import pytest

from kbroker.services.registry.formats import parse
from kbroker.services.registry.state import State, writer_record
from tests.kbroker.services.registry.clients import record, store

# The format, what a client sent, what 0.3.0 stored, a payload and its value.
OF_0_3_0 = [
    (
        "AVRO",
        '{"fields": [{"type": {"type": "int"}, "name": "a", "order": "ascending"}], '
        '"name": "n.R", "type": "record"}',
        None,
        b"\2",
        {"a": 1},
    ),
    ("AVRO", json.dumps(record(a=("string", None))), None, b"\2x", {"a": "x"}),
    ("AVRO", json.dumps(record(**{"a-b": "int"})), None, b"\2", {"a-b": 1}),
    ("JSON", '{"type": "number", "maximum": 1e2}', None, b"1", 1),
    pytest.param(
        "PROTOBUF",
        'syntax = "proto3"; package p; message B { A a = 2; map<string,int32> m = 1; } '
        "message A { int32 n = 1; }",
        'syntax = "proto3";\npackage p;\n\nmessage B {\n  .p.A a = 2;\n'
        "  map<string, int32> m = 1;\n}\nmessage A {\n  int32 n = 1;\n}\n",
        b"\0\x12\2\x08\1",
        {"a": {"n": 1}, "m": {}},
        marks=pytest.mark.slow,
    ),
]


@pytest.mark.parametrize(("kind", "sent", "stored", "payload", "value"), OF_0_3_0)
def test_a_schema_of_an_earlier_release_keeps_its_id_and_text_and_decodes(
    api, kind, sent, stored, payload, value
):
    stored = stored or json.dumps(json.loads(sent), separators=(",", ":"))
    store(api, "s", 1, 7, stored, schemaType=kind)
    assert api.register("s", sent, kind) == api.register("s", stored, kind) == 7
    assert api("POST /subjects/s", schema=sent, schemaType=kind)["id"] == 7
    assert api("GET /subjects/s/versions") == [1]
    assert api("GET /schemas/ids/7/schema") == stored
    assert parse(api.state.using(7)[0].schema, api.state.resolve).decode(payload) == value


def test_another_spelling_of_an_earlier_releases_schema_gets_its_id_after_a_soft_delete(api):
    store(api, "s", 1, 7, '{"type":"string","title":"t"}', schemaType="JSON")
    api("DELETE /subjects/s")
    assert api.register("t", {"title": "t", "type": "string"}, "JSON") == 7
    assert api.register(":.c:t", {"title": "t", "type": "string"}, "JSON") == 1
    assert api.register("u", {"title": "u", "type": "string"}, "JSON") == 8


def test_a_changed_protobuf_schema_does_not_get_the_id_of_an_earlier_releases(api):
    text = 'syntax = "proto3";\n\nmessage A {\n  int32 n = 1;\n}\n'
    store(api, "s", 1, 7, text, schemaType="PROTOBUF")
    assert api.register("s", text.replace("int32", "int64"), "PROTOBUF") == 8


def test_confluents_records_delete_a_subject_up_to_a_version_and_clear_deleted_versions(api):
    for version, text in enumerate(('"int"', '"long"', '"float"'), 1):
        store(api, "s", version, version, text)
    store(api, "t", 1, 4, '"string"', deleted=True)
    key = {"keytype": "DELETE_SUBJECT", "subject": "s", "magic": 0}
    api.state.replay(key, {"subject": "s", "version": 2})
    api.state.replay({"keytype": "NOOP", "magic": 0}, None)
    assert api("GET /subjects/s/versions") == [3]
    assert api("GET /schemas/ids/1/schema") == '"int"'
    api.state.replay(key | {"keytype": "CLEAR_SUBJECT"}, {"subject": "s"})
    assert api("GET /subjects/s/versions?deleted=true") == [3]
    assert api("GET /subjects?deleted=true") == ["s", "t"]
    api.state.replay({"keytype": "CLEAR_SUBJECT", "magic": 0}, {})
    assert api("GET /subjects?deleted=true") == ["s"]


def test_confluents_config_and_context_records_are_read(api):
    key = {"keytype": "CONFIG", "subject": "s", "magic": 0}
    api.state.replay(key, {"subject": "s", "compatibilityLevel": "FULL", "alias": None})
    context = {"tenant": "default", "context": ".c"}
    api.state.replay({"keytype": "CONTEXT", **context, "magic": 0}, context)
    assert api("GET /config/s") == {"compatibilityLevel": "FULL"}
    assert api("GET /contexts") == [".", ".c"]


def test_the_writers_record_keeps_the_highest_id_of_each_context(api):
    api.state = State()
    api.state.replay(*writer_record("test", {".": 4, ".c": 9}))
    assert (api.register("s", '"int"'), api.register(":.c:s", '"int"')) == (5, 10)
