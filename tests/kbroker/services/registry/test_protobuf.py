"""Which Protobuf schemas are valid, their texts and descriptors, and decoding with them."""

import base64
from textwrap import dedent

import pytest
from google.protobuf import text_format
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from hypothesis import Phase, given, reject, settings
from hypothesis import strategies as st

from kbroker.services.registry.api.tolerance import Tolerance
from kbroker.services.registry.formats.parsed import Mode
from kbroker.services.registry.formats.protobuf.schema import ProtobufSchema
from tests.kbroker.services.registry.clients import reference

P3 = 'syntax = "proto3";'
SUBMITTED = r"""
// A comment.
syntax = 'proto3'; package shop.v1;
import public "google/type/money.proto"; import "z.proto"; import "a.proto";
option optimize_for = SPEED; option java_package = "é\x41\101" '\n';
enum State { NEW = 0; BACK = -1 [deprecated = true]; reserved 0x10; }
message Order {
  message Line { sint32 count = 1; } /* Another. */
  oneof paid { google.type.Money due = 4; State state = 3; }
  optional string note = 2 [json_name = "n", (confluent.field_meta).tags = "A",
    (confluent.field_meta) = { tags: "B" doc: "d" }, (a) = 1.50];
  map<string, Line> by_name = 1;
  reserved 10 to max, 8 to 8; reserved "gone";
}
service Shop { rpc Watch(Order) returns (stream Order) { option deprecated = true; } }
"""
CANONICAL = r"""syntax = "proto3";
package shop.v1;

import "z.proto";
import "a.proto";
import public "google/type/money.proto";

option optimize_for = SPEED;
option java_package = "éAA\n";

message Order {
  reserved 10 to max, 8 to 8;
  reserved "gone";

  optional string note = 2 [
    (confluent.field_meta).tags = "A",
    (confluent.field_meta) = {
      tags: "B",
      doc: "d"
    },
    (a) = 1.50,
    json_name = "n"
  ];
  map<string, Line> by_name = 1;

  oneof paid {
    google.type.Money due = 4;
    State state = 3;
  }

  message Line {
    sint32 count = 1;
  }
}
enum State {
  reserved 16;
  NEW = 0;
  BACK = -1 [deprecated = true];
}

service Shop {
  rpc Watch (Order) returns (stream Order) {
    option deprecated = true;
  };
}
"""
NORMALIZED = r"""syntax = "proto3";
package shop.v1;

import "a.proto";
import "z.proto";
import public "google/type/money.proto";

option java_package = "éAA\n";
option optimize_for = SPEED;

message Order {
  reserved 8;
  reserved 10 to max;
  reserved "gone";

  map<string, .shop.v1.Order.Line> by_name = 1;
  optional string note = 2 [
    (a) = 1.5,
    (confluent.field_meta) = {
      doc: "d",
      tags: [
        "A",
        "B"
      ]
    },
    json_name = "n"
  ];

  oneof paid {
    .shop.v1.State state = 3;
    .google.type.Money due = 4;
  }

  message Line {
    sint32 count = 1;
  }
}
enum State {
  reserved 16;
  BACK = -1 [deprecated = true];
  NEW = 0;
}

service Shop {
  rpc Watch (.shop.v1.Order) returns (stream .shop.v1.Order) {
    option deprecated = true;
  };
}
"""


def new(text, *imports):
    return ProtobufSchema(text, imports, Mode.NEW)


def stored(text, *imports):
    return ProtobufSchema(text, imports, Mode.STORED)


def in_base64(descriptor_text):
    file = text_format.Parse(descriptor_text, FileDescriptorProto())
    return base64.b64encode(file.SerializeToString()).decode()


def test_a_schema_has_confluents_canonical_and_normalized_texts():
    schema = new(SUBMITTED)
    assert schema.text == CANONICAL
    assert schema.normalized() == NORMALIZED


def test_the_normal_form_lists_the_values_that_several_options_give_to_one_repeated_key():
    text = """message M {
        optional int32 a = 1 [(confluent.field_meta).tags = "x", (confluent.field_meta).tags = "y"];
    }"""
    assert 'tags:["x","y"]' in "".join(new(text).normalized().split())


def test_the_normal_form_of_proto2_has_no_syntax_and_merges_extensions():
    text = """syntax = "proto2"; message M { extensions 9, 5 to 6; optional group G = 1 {} }
        extend M { optional int32 b = 6 [default = 0x10]; } extend .M { optional M a = 5; }"""
    assert new(text).normalized() == dedent("""
        message M {
          optional group G = 1 {}

          extensions 5 to 6;
          extensions 9;
        }

        extend .M {
          optional .M a = 5;
          optional int32 b = 6 [default = 16];
        }
    """)


@pytest.mark.parametrize(
    "text",
    [
        'message M { int32 a = 1 [(confluent.field_meta) = {params: [{key: "k", value: "v"}]}]; }',
        "package my-db.orders; message M { M m = 1; }",
        'package a.confluent; message M { int32 a = 1 [(.confluent.field_meta).doc = "d"]; }',
        "message M { google.protobuf.Timestamp a = 1; confluent.type.Decimal b = 2; }",
        'import "absent.proto"; option (unknown) = 1; option java_package = 1;',
        "message M { int32 a = 0; int32 a = 0; reserved 0; } enum E { A = 1; }",
        "message M { map<string, Unknown> a = 1; }",
    ],
)
def test_a_schema_that_only_protoc_refuses_is_valid(text):
    schema = new(P3 + text)
    assert new(schema.text).text == schema.text


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("nonsense", "neither .proto text nor a descriptor"),
        ("\nmessage {", "line 2:9: expected a name"),
        ("message M {", "found the end"),
        ("message M { int32 a = 1; }", "expected optional, required or repeated"),
        ("message M { optional Unknown a = 1; }", "'Unknown' is not defined"),
        ("message M { optional N a = 1; } message O { message N {} }", "'N' is not defined"),
        ("service S { rpc R(A) returns (A); }", "'A' is not defined"),
        ("extend A { optional int32 a = 1; }", "'A' is not defined"),
        ("message M { optional int32 a = 2147483648; }", "32 bits"),
        ("message M { map<bytes, int32> a = 1; }", "key of a map"),
        ("message M { repeated map<int32, int32> a = 1; }", "cannot have a label"),
        ("message M { option map_entry = true; } message N { repeated M m = 1; }", "key and value"),
        (P3 + "message M { required int32 a = 1; }", "label of proto3"),
        ("package a; package b;", "expected a declaration"),
        ("package a;" + P3, "expected a declaration"),
        ('syntax = "proto4";', "unknown"),
        ('edition = "2023";', "editions are not supported"),
        ("message M {" * 101 + "}" * 101, "nested too deeply"),
        ("option a = " + "[" * 101, "nested too deeply"),
        (f"package {'a' * 1001};", "more than 1000 characters"),
        (f"message {'a' * 501} {{ enum {'a' * 500} {{}} }}", "more than 1000 characters"),
        (f"package {'a.' * 101}a;", "100 dots"),
        (in_base64('message_type { name: "a b" }'), "expected '{'"),
    ],
    ids=lambda value: value[:30],
)
def test_an_invalid_schema_is_refused_with_the_reason(text, reason):
    with pytest.raises(ValueError, match=reason):
        new(text)


def test_a_schema_whose_indented_text_is_too_long_is_refused(monkeypatch):
    monkeypatch.setattr("kbroker.services.registry.formats.protobuf.text.PRINTED_LENGTH_MAX", 500)
    with pytest.raises(ValueError, match="canonical text exceeds"):
        new("message M {" * 20 + "}" * 20)


@pytest.mark.parametrize(
    ("sent", "earlier", "is_same"),
    [
        ('[json_name = "aB"]', "", True),
        ('[json_name = "other"]', "", False),
        ("", "[(custom) = 1]", True),  # a descriptor's custom options are not read
        ("[(custom) = 2]", "[(custom) = 1]", False),
        ("", "[deprecated = true]", False),
        ("", '[(confluent.field_meta) = { doc: "d" }]', False),
        (
            '[(confluent.field_meta) = { params: [{key: "b"}, {key: "a"}] }]',
            '[(confluent.field_meta) = { params { key: "a" } params { key: "b" } }]',
            True,
        ),
    ],
)
def test_a_schema_matches_the_text_that_an_earlier_release_stored_for_it(sent, earlier, is_same):
    text = P3 + "message M { oneof o { %s a_b = 1 %s; } }"
    assert new(text % ("M", sent)).is_respelling_of(stored(text % (".M", earlier))) == is_same


def test_the_normal_form_writes_numbers_in_decimal_with_at_most_three_places():
    written = {"010": "8", "100": "100", "0": "0", "1.0f": "1", "-2e3": "-2000", ".5x": ".5x"}
    for given_number, normal in (written | {"0.12345": "0.123"}).items():
        assert new(f"option a = {given_number};").normalized() == f"\noption a = {normal};\n"


def test_a_descriptor_is_stored_as_text_with_its_map_entries():
    descriptor = in_base64("""
        syntax: "proto3" dependency: "a.proto" public_dependency: 0
        options { go_package: "g" optimize_for: SPEED java_multiple_files: true }
        message_type {
          name: "M" oneof_decl { name: "o" } oneof_decl { name: "_c" }
          reserved_range { start: 7 end: 8 }
          field { name: "a" number: 1 label: LABEL_REPEATED type_name: ".M.AEntry" }
          field { name: "b" number: 2 type: TYPE_BOOL oneof_index: 0 json_name: "b" }
          field { name: "c" number: 3 type: TYPE_BYTES oneof_index: 1 proto3_optional: true }
          nested_type {
            name: "AEntry" options { map_entry: true }
            field { name: "key" number: 1 type: TYPE_STRING }
            field { name: "value" number: 2 type: TYPE_INT32 }
          }
        }""")
    head = f"""{P3} import public "a.proto";
        option java_multiple_files = true; option optimize_for = SPEED; option go_package = "g";
        message M {{ reserved 7; oneof o {{ bool b = 2 [json_name = "b"]; }}"""
    entry = "message AEntry { option map_entry = true; string key = 1; int32 value = 2; }"
    explicit = new(f"{head} repeated .M.AEntry a = 1; optional bytes c = 3; {entry} }}")
    short = new(f"{head} map<string, int32> a = 1; optional bytes c = 3; }}")
    assert new(descriptor).text == explicit.text != short.text
    assert explicit.normalized() == short.normalized()


@pytest.mark.parametrize(
    "text",
    [
        SUBMITTED.replace(", (a) = 1.50", ""),
        r"""message M { required string s = 1 [default = "a\"\n"]; extensions 100 to max;
            optional bytes b = 2 [default = "\001\377"]; optional double d = 3 [default = -inf]; }
            extend M { optional M more = 100; }""",
    ],
    ids=["proto3", "proto2"],
)
def test_the_serialized_form_describes_the_same_schema(text):
    assert new(new(text).serialized).normalized() == new(text).normalized()


def test_the_parameters_of_a_decimal_in_a_descriptor_are_printed_value_first():
    meta = '{params: [{value: "2", key: "scale"}, {key: "a", value: "b"}]}'
    schema = new(f"{P3} message M {{ bytes a = 1 [(confluent.field_meta) = {meta}]; }}")
    assert new(schema.serialized).text == schema.text


def test_a_lookup_with_other_qualification_matches_only_with_normalize(api):
    short, full = (f"{P3} package p; message A {{ {name} a = 1; }}" for name in ("A", "/**/ .p.A"))
    assert api.register("s", full, "PROTOBUF") == 1
    assert api("POST /subjects/s", schema=short, schemaType="PROTOBUF") == 40403
    assert api("POST /subjects/s?normalize=true", schema=short, schemaType="PROTOBUF")["id"] == 1
    serialized = api("GET /schemas/ids/1?format=serialized")["schema"]
    assert api.register("t", serialized, "PROTOBUF") == 1


def test_types_resolve_to_registry_references_and_never_to_files(api, tmp_path):
    file = tmp_path / "a.proto"
    file.write_text("message A {}")
    api.register("a", file.read_text("utf-8"), "PROTOBUF")
    text = f'import "{file}"; message B {{ optional A a = 1; }}'
    assert api.register("s", text, "PROTOBUF") == 42201
    assert api.register("s", text, "PROTOBUF", references=reference(str(file), "a")) == 2


def test_records_of_a_schema_that_only_protoc_refuses_are_decoded():
    schema = new(
        f"""{P3} package my-db.1st; enum E {{ B = -1; A = 0; }} enum F {{ C = 1; }}
        message M {{ google.protobuf.Duration a-b = 1; R r = 2; E e = 3; F f = 4; }}""",
        ("default", f"{P3} message R {{ map<string, int32> m = 1; }}"),
    )
    payload = b"\0" + b"\x0a\x02\x08\x05" + b"\x12\x07\x0a\x05\x0a\x01k\x10\x07" + b"\x20\x01"
    assert schema.decode(payload) == {"a_b": "5s", "r": {"m": {"k": 7}}, "e": "A", "f": "C"}


def test_decoding_fails_with_a_reason_if_two_fields_have_one_number():
    with pytest.raises(ValueError, match="cannot be used for decoding"):
        new(P3 + "message M { int32 a = 1; int32 b = 1; }").decode(b"\0")


def test_a_map_counts_in_a_message_index_only_where_the_writer_counted_it():
    text = P3 + "message M { map<int32, int32> m = 1; message A { int32 a = 1; } %s }"
    two, first, second = text % "message B { int32 b = 1; }", b"\4\0\0", b"\4\0\2"
    assert stored(new(two).text).decode(first) == {"a": 0}
    assert stored(new(two).text).decode(second) == {"b": 0}
    assert stored(two).decode(second) == {"a": 0}  # not canonical, so an earlier release stored it
    assert stored(new(text % "").normalized()).decode(second) == {"a": 0}
    with pytest.raises(ValueError, match="no message with the record's index"):
        stored(two).decode(b"\2\2")


def test_an_edition_that_an_earlier_release_stored_still_decodes():
    schema = stored("""edition = "2023";\n\nimport "google/type/localized_text.proto";
        message M {
          int32 a = 1 [features = { field_presence: IMPLICIT }];
          int32 b = 2; .google.type.LocalizedText c = 3; reserved gone;
        }""")
    assert schema.decode(b"\0\x1a\0") == {"a": 0, "c": {"text": "", "language_code": ""}}


def joined(*parts):
    choices = (st.sampled_from(each.split("|")) if type(each) is str else each for each in parts)
    return st.tuples(*choices).map(" ".join)


def several(part):
    return st.lists(part, max_size=3).map(" ".join)


NAME = "A|B|a-b|confluent|map|option|key|value|group|max"
TYPE = "int32|string|bytes|A|.A|B|google.protobuf.Any|map<string, A>|map<int32, bytes>"
NUMBER = "1|2|0|-1|0x1F|536870911|2147483647"
QUOTED = st.text("a\"'\\\n\r\0é/* ", max_size=4).map(
    lambda text: '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'
)
VALUE = st.recursive(
    QUOTED | joined(r'true|A|-inf|1e+9|010|0.00001|"\377"|{}|[]'),
    lambda inner: (
        joined("{", several(joined("doc:|tags:|params:|[a.b]:", inner)), "}")
        | joined("[", inner, ",", inner, "]")
    ),
    max_leaves=3,
)
OPTION = joined(
    "default|json_name|deprecated|map_entry|(a).b.(c)|(confluent.field_meta)"
    "|(.confluent.field_meta)|(confluent.field_meta).tags|(message_meta)",
    "=",
    VALUE,
)
OPTIONS = st.just("") | joined("[", OPTION, "]") | joined("[", OPTION, ",", OPTION, "]")
FIELD = joined(TYPE, NAME, "=", NUMBER, OPTIONS, ";")
LABELLED = joined("optional|repeated", "int32|bytes|A|B", NAME, "=", NUMBER, OPTIONS, ";")
MEMBER = st.one_of(
    LABELLED,
    joined("map<string, A>|map<bool, C>", NAME, "=", NUMBER, ";"),
    joined("option", OPTION, ";"),
    joined("oneof", NAME, "{", several(FIELD), "}"),
    joined("reserved|extensions", NUMBER, "|to max|to 5|, 7", ";"),
    joined("reserved", QUOTED, ";"),
    joined("enum", NAME, "{", several(joined("X|Y", "=", NUMBER, OPTIONS, ";")), "}"),
    joined("extend A {|optional group G = 3 {|message A {", several(LABELLED), "}"),
)
FILE = joined(
    f'|{P3}|syntax = "proto2";',
    "|package a.confluent;|package my-db;",
    '|import "confluent/meta.proto";|import weak "a";',
    joined("message A {", several(MEMBER), "} message B {", several(MEMBER), "}"),
    "|service S { rpc R(stream A) returns (B) {} }",
)


@pytest.mark.slow
@settings(max_examples=100, phases=[Phase.generate])  # shrinking a failure takes minutes
@given(FILE)
def test_every_accepted_schema_can_be_parsed_again_from_its_stored_text(text):
    try:
        schema = new(text)
    except ValueError:
        reject()
    assert new(schema.text).text == stored(schema.text).text == schema.text
    assert not list(stored(schema.text).compare(schema))
    assert stored(schema.normalized()).normalized() == schema.normalized()


def test_an_extension_after_a_field_in_an_options_name_is_refused_only_if_strict(api, caplog):
    mixed = "option (x).y.(z) = 1;"
    assert api.register("s", mixed, "PROTOBUF") == 1
    assert "(x).y.(z)" in caplog.text
    api.tolerance = Tolerance(is_strict=True)
    assert api.register("s", mixed, "PROTOBUF") == 1
    assert api.register("t", mixed, "PROTOBUF") == 42201
    assert api.register("t", "option (x).(z).y = 1;", "PROTOBUF") == 2
    assert api.register("t", "option (x) = { y { [z]: 1 } };", "PROTOBUF") == 3


def test_normalizing_merges_an_options_singular_fields_and_lists_its_repeated_ones():
    file = """
        message Inner { optional int32 a = 1; optional int32 b = 2; }
        message Outer { optional Inner in = 1; optional int32 one = 2; repeated int32 many = 3; }
        extend google.protobuf.FileOptions { optional Outer o = 5000; }
    """
    parts = ("in.a = 1", "in.b = 2", "one = 3", "one = 4", "many = 5", "many = 6")
    apart = "".join(f"option (o).{each};" for each in parts)
    together = "option (o) = { in: { a: 1, b: 2 }, one: 4, many: [5, 6] };"
    one, other = (ProtobufSchema(file + e, (), Mode.NEW).normalized() for e in (apart, together))
    assert one == other


def test_a_schema_is_found_with_a_leading_dot_in_the_name_of_an_option(api):
    file = 'package io.confluent; message M { optional int32 a = 1 [(%s).doc = "%s"]; }'
    assert api.register("s", file % ("confluent.field_meta", "(a"), "PROTOBUF") == 1
    ids = [
        api.register("s", file % (".confluent.field_meta", e), "PROTOBUF") for e in ("(a", "(.a")
    ]
    assert ids == [1, 2]
