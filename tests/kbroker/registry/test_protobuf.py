"""Protobuf schemas as text and as descriptors, and their compatibility."""

import pytest

from kbroker.registry.formats import parse
from tests.kbroker.registry.clients import reference

pytest.importorskip("grpc_tools", reason="needs the extra registry")
pytestmark = pytest.mark.slow

PROTO3 = """
syntax = "proto3"; package shop.v1;
import "google/protobuf/timestamp.proto"; import "google/type/money.proto";
import "confluent/meta.proto";
option java_package = "é.shop"; option optimize_for = SPEED;
message Order {
  message Line { sint32 count = 1; }
  optional string note = 1 [json_name = "n", (confluent.field_meta) = { tags: ["A", "B"] }];
  map<string, Line> by_name = 2;
  oneof paid { google.protobuf.Timestamp at = 3; google.type.Money due = 4; }
  repeated int32 old_ids = 5 [packed = false];
  reserved 8, 10 to max; reserved "gone";
  enum State { option allow_alias = true; NEW = 0; FRESH = 0 [deprecated = true]; reserved 5; }
}
service Shop { rpc Watch(Order) returns (stream Order) { option deprecated = true; } }
"""
PROTO2 = r"""
message M {
  required string s = 1 [default = "a\"\n"]; optional bytes b = 2 [default = "\001"];
  oneof o { double d = 3 [default = -inf]; } extensions 100 to max;
}
extend M { optional M more = 100; }
"""
EDITION = 'edition = "2023"; message M { int32 a = 1 [features.field_presence = IMPLICIT]; }'


@pytest.mark.parametrize("text", [PROTO3, PROTO2, EDITION], ids=["proto3", "proto2", "edition"])
def test_a_stored_protobuf_schema_has_the_same_descriptor_as_the_submitted_text(api, text):
    assert api.register("s", text, "PROTOBUF") == 1, api.message
    given = parse(api.state.schema(1)._replace(text=text), api.state.resolve)
    assert api("GET /schemas/ids/1/schema?format=serialized") == given.serialized
    assert api.register("t", given.serialized, "PROTOBUF") == 1


def test_a_map_field_and_its_explicit_entry_message_are_the_same_schema(api):
    entry = "message AEntry { option map_entry = true; string key = 1; int32 value = 2; }"
    for body in (f"repeated AEntry a = 1; {entry}", "map<string, int32> a = 1;"):
        assert api.register("s", f'syntax = "proto3"; message M {{ {body} }}', "PROTOBUF") == 1


def test_only_incompatible_protobuf_changes_are_reported_with_their_reasons(api):
    a, b = "int32 a = 1;", "int32 b = 2;"
    changes = [
        (f"optional {a}", "optional uint64 renamed = 1; optional string new = 2;", None),
        (f"optional {a}", "", None),
        (f"optional {a}", "optional int32 a = 2;", None),
        (f"optional {a}", f"oneof o {{ {a} {b} }}", None),
        (f"oneof o {{ {a} {b} }}", f"oneof o {{ {a} }} optional {b}", None),
        ("optional string a = 1;", "repeated bytes a = 1;", None),
        ("map<int32, int32> a = 1;", "map<int32, int64> b = 1;", None),
        ("map<int32, int32> a = 1;", "map<int32, string> a = 1;", "FIELD_KIND_CHANGED"),
        (f"optional {a}", "optional sint32 a = 1;", "FIELD_KIND_CHANGED"),
        (f"repeated {a}", f"optional {a}", "FIELD_NUMERIC_LABEL_CHANGED"),
        ("optional M00 a = 1;", "optional M01 a = 1;", "FIELD_NAMED_TYPE_CHANGED"),
        ("", f"required {a}", "REQUIRED_FIELD_ADDED"),
        (f"required {a}", "", "REQUIRED_FIELD_REMOVED"),
        (f"oneof o {{ {a} {b} }}", f"oneof o {{ {a} }}", "ONEOF_FIELD_REMOVED"),
        (f"optional {a} optional {b}", f"oneof o {{ {a} {b} }}", "MULTIPLE_FIELDS_MOVED_TO_ONEOF"),
        ("message Inner {}", "", "MESSAGE_REMOVED"),
    ]
    # All changes share two files, since each file costs a run of protoc.
    old, new = (
        "".join(f"message M{n:02} {{ {each[side]} }}" for n, each in enumerate(changes))
        for side in (0, 1)
    )
    api.register("s", old, "PROTOBUF")
    assert api.register("s", new, "PROTOBUF") == 40901
    for number, (_, _, reason) in enumerate(changes):
        name = f": .M{number:02}"
        assert f"{reason}{name}" in api.message if reason else name not in api.message


def test_changing_the_protobuf_package_is_incompatible(api):
    api.register("s", "package old; message M {}", "PROTOBUF")
    assert api.register("s", "package new; message M {}", "PROTOBUF") == 40901
    assert "PACKAGE_CHANGED" in api.message


def test_protobuf_imports_resolve_to_registry_references_and_never_to_files(api, tmp_path):
    file = tmp_path / "a.proto"
    file.write_text("message A {}")
    api.register("a", file.read_text(), "PROTOBUF")
    for name in (file, f"google/type/{'../' * 20}{file}", "x/a.proto"):
        assert api.register("s", f'import "{name}";', "PROTOBUF") == 42201
    text = 'import "x/a.proto"; message B { optional A a = 1; }'
    assert api.register("s", text, "PROTOBUF", references=reference("../a.proto", "a")) == 42201
    assert api.register("s", text, "PROTOBUF", references=reference("x/a.proto", "a")) == 2


def test_an_invalid_schema_is_refused(api):
    for text in ("nonsense", "message M {" * 5000 + "}" * 5000, "message {"):
        assert api.register("s", text, "PROTOBUF") == 42201
    assert "line 1:9" in api.message


def test_normalize_ignores_the_order_of_imports_fields_and_enum_values(api):
    imports = ['import "google/protobuf/any.proto";', 'import public "google/type/money.proto";']
    fields = ["map<int32, int32> a = 1;", "message N {}", "map<int32, N> b = 2;"]
    others = ["int32 c = 3;", 'reserved 8; reserved "x";', 'reserved 9; reserved "y";']
    template = 'syntax = "proto3"; {} message M {{ {} {} enum E {{ Z = 0; {} }} }}'
    forward, backward = (
        template.format(
            *(" ".join(each[::step]) for each in (imports, fields, others, ["A = -1;", "B = 2;"]))
        )
        for step in (1, -1)
    )
    body = {"schema": backward, "schemaType": "PROTOBUF"}
    assert api.register("s", forward, "PROTOBUF") == 1, api.message
    assert api("POST /subjects/s", **body) == 40403
    assert api("POST /subjects/s?normalize=true", **body)["id"] == 1
    assert api("POST /subjects/t/versions?normalize=true", **body)["id"] == 1
    assert api.register("before", backward, "PROTOBUF") == 2
    api("PUT /config", normalize=True)
    assert api.register("after", backward, "PROTOBUF") == 1
    assert api.register("before", backward, "PROTOBUF") == 2
