import json

import pytest

from kbroker.drills.seed.inputs import Template
from kbroker.drills.seed.loading import drill_seed
from kbroker.drills.seed.texts import Insertion, texts_of, with_insertion
from kbroker.harness.control.errors import InvalidArgument
from kbroker.services.registry import encode_seed
from tests.kbroker.drills.samples import given
from tests.kbroker.services.registry.clients import record

PLAN = {"type": "enum", "name": "Plan", "symbols": ["gold"]}
SCHEMAS = {
    "AVRO": json.dumps(record("Order", id="long", name="string", plan=PLAN)),
    "PROTOBUF": 'syntax = "proto3"; message Order { int32 id = 1; string name = 2; Plan plan = 3; '
    "enum Plan { none = 0; gold = 1; } }",
    "JSON": json.dumps({"properties": {"plan": {"pattern": "^[a-z]{4}$"}}}),
}


@pytest.mark.parametrize(
    ("text", "is_words"),
    [
        *((each, True) for each in ("ada", "Dr. O'Brien, Köln", "o400000001", "東京")),
        *((each, False) for each in ("EUR", "12", "2024-05-31T13:45:00Z", "ada@example.com")),
        *((each, False) for each in ("a,b", "<a/>", "5f0c1a2e-0000-4000-8000-00000000000a")),
    ],
)
def test_a_text_with_a_syntax_is_not_taken_for_words(text, is_words):
    (found,) = texts_of(given(key=None, value=text.encode()))
    assert found.is_words == is_words


def test_an_insertion_is_escaped_in_json_and_leaves_all_other_bytes_as_they_are():
    sent = given(key=b"400000001", value=b'{"a\\":": 1.50, "name": ["Ada", ""]}')
    name, key = texts_of(sent)
    assert (str(name), str(key)) == ("the field name", "the key")
    changed = with_insertion(with_insertion(sent, Insertion(name, '"é')), Insertion(key, "\udcff"))
    assert changed.value.decode() == '{"a\\":": 1.50, "name": ["Adqz\\"ézqa", ""]}'
    assert changed.key == b"400000001qz\xffzq"


def test_a_binary_value_has_no_texts():
    assert not [*texts_of(given(key=None, value=b'\0\0\0\0\1{"name": "ada"}'))]


@pytest.mark.parametrize("kind", SCHEMAS)
def test_a_schema_encodes_a_changed_text_unless_that_would_not_be_valid(tmp_path, kind):
    schema = json.dumps({"subject": "a-value", "type": kind, "schema": SCHEMAS[kind]})
    order = '{"topic": "a", "value": {"id": {{id}}, "name": "ada", "plan": "gold"}}'
    (path := tmp_path / "seed").write_text("\n".join([schema, order, order]))
    template = Template(drill_seed(str(path), encode_seed, is_service=True), encode_seed)
    copy = template.copy({"a": 1})
    plain = template.unencoded(copy, 1)
    name, plan = texts_of(plain)
    assert template.encoded("a", plain).value == copy.records[1].value
    changed = template.encoded("a", with_insertion(plain, Insertion(name, "é")))
    assert (changed.value[:5], "aqzézqda".encode() in changed.value) == (b"\0\0\0\0\1", True)
    with pytest.raises(InvalidArgument):
        template.encoded("a", with_insertion(plain, Insertion(plan, "é")))
