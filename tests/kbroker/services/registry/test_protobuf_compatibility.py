"""Confluent's verdicts on changes of Protobuf schemas."""

import re

import pytest

from kbroker.services.registry.formats.parsed import Mode
from kbroker.services.registry.formats.protobuf.schema import ProtobufSchema

A, B = "int32 a = 1;", "int32 b = 2;"
ENTRY = "message X { option map_entry = true; optional int32 key = 1; optional int32 value = 2; }"


def conflicts(old, new, old_imports=(), new_imports=()):
    reader = ProtobufSchema(new, new_imports, Mode.NEW)
    reasons = reader.compare(ProtobufSchema(old, old_imports, Mode.STORED))
    return "; ".join(" ".join(re.search(r'"(\w+)".*\'#(.*)\'', each).groups()) for each in reasons)


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (f"optional {A}", "optional uint64 renamed = 1; optional string new = 2;", ""),
        (f"optional {A}", "", ""),
        (f"optional {A}", "optional E a = 1;", ""),
        (f"optional {A}", "optional sint32 a = 1;", "FIELD_SCALAR_KIND_CHANGED /M/1"),
        ("optional float a = 1;", "optional double a = 1;", "FIELD_SCALAR_KIND_CHANGED /M/1"),
        ("optional bytes a = 1;", "optional N a = 1;", "FIELD_KIND_CHANGED /M/1"),
        ("optional M a = 1;", "optional N a = 1;", "FIELD_NAMED_TYPE_CHANGED /M/1"),
        ("required N a = 1;", "repeated .N a = 1;", ""),
        ("required string a = 1;", "repeated bytes a = 1;", ""),
        (f"required {A}", f"optional {A}", "FIELD_NUMERIC_LABEL_CHANGED /M/1"),
        ("repeated E a = 1;", "optional E a = 1;", "FIELD_NUMERIC_LABEL_CHANGED /M/1"),
        ("optional string a = 1;", "required string a = 1;", ""),
        ("", f"required {A}", "REQUIRED_FIELD_ADDED /M/1"),
        (f"required {A}", "", "REQUIRED_FIELD_REMOVED /M/1"),
        ("map<int32, int32> a = 1;", "map<int32, int64> b = 1;", ""),
        (f"repeated X a = 1; {ENTRY}", "map<int32, int32> a = 1;", ""),
        ("map<bool, M> a = 1;", "map<string, M> a = 1;", "FIELD_SCALAR_KIND_CHANGED /M/1"),
        ("map<bool, U> a = 1;", "map<bool, V> a = 1;", "FIELD_NAMED_TYPE_CHANGED /M/1"),
        ("map<bool, N> a = 1;", "repeated N a = 1;", "FIELD_KIND_CHANGED /M/1"),
        (f"repeated {A}", f"oneof o {{ {A} {B} }}", ""),
        (f"oneof o {{ {A} {B} }}", f"oneof p {{ {A} }} optional {B}", ""),
        (f"oneof o {{ {A} {B} }}", f"oneof p {{ {A} {B} }}", ""),
        (f"oneof o {{ {A} {B} }}", "", ""),
        (f"oneof o {{ {A} }}", f"oneof o {{ {B} }}", "ONEOF_FIELD_REMOVED /M/o/1"),
        (f"oneof o {{ {A} {B} }}", f"optional {A}", "ONEOF_FIELD_REMOVED /M/o/2"),
        (f"oneof o {{ {A} {B} }}", f"oneof p {{ {A} }}", "ONEOF_FIELD_REMOVED /M/o/2"),
        (f"oneof o {{ {A} {B} }}", f"oneof o {{ {A} }} optional {B}", ""),
        (
            f"oneof o {{ {A} }} oneof p {{ {B} }}",
            f"oneof o {{ {A} {B} }}",
            "FIELD_MOVED_TO_EXISTING_ONEOF /M/o",
        ),
        (f"oneof o {{ {A} }}", f"required {A}", ""),
        (f"required {A}", "oneof o { string a = 1; }", "FIELD_SCALAR_KIND_CHANGED /M/o/1"),
        (f"oneof o {{ {A} }}", "oneof p { string a = 1; }", "FIELD_SCALAR_KIND_CHANGED /M/p/1"),
        (f"oneof o {{ {A} }}", "optional string a = 1;", "FIELD_SCALAR_KIND_CHANGED /M/1"),
        (f"oneof o {{ {A} }}", "oneof o { string a = 1; }", "FIELD_SCALAR_KIND_CHANGED /M/o/1"),
        (
            f"optional {A} optional {B}",
            f"oneof o {{ {A} {B} }}",
            "MULTIPLE_FIELDS_MOVED_TO_ONEOF /M/o",
        ),
        (
            f"oneof o {{ {A} }} optional {B}",
            f"oneof o {{ {A} {B} }}",
            "FIELD_MOVED_TO_EXISTING_ONEOF /M/o",
        ),
        ("message I { message J {} }", "message I {}", "MESSAGE_REMOVED /M/I/J"),
        ("enum F { X = 0; }", "message I {}", ""),
    ],
)
def test_a_change_of_a_proto2_message_gets_confluents_verdict(old, new, expected):
    file = "message M { %s } message N {} enum E { Z = 0; }"
    assert conflicts(file % old, file % new) == expected


def test_a_proto3_number_may_become_repeated_unless_it_is_optional():
    file = 'syntax = "proto3"; message M { %s int32 a = 1; }'
    assert not conflicts(file % "", file % "repeated")
    assert not conflicts(file % "repeated", file % "")
    assert conflicts(file % "optional", file % "repeated") == "FIELD_NUMERIC_LABEL_CHANGED /M/1"


def test_changing_the_package_is_incompatible():
    assert conflicts("package a; message M {}", "package b; message M {}") == "PACKAGE_CHANGED /"


def test_an_imported_message_is_compared_by_content_and_may_change_its_package():
    file = "message M { optional %s.R r = 1; }"
    imported = "package %s; message R { optional %s a = 1; optional R r = 2; }"
    old = (("r", imported % ("p", "int32")),)
    for kind, expected in (("int64", ""), ("string", "FIELD_SCALAR_KIND_CHANGED /R/1")):
        assert conflicts(file % "p", file % "q", old, (("r", imported % ("q", kind)),)) == expected


def test_a_file_that_only_imports_another_publicly_is_compared_as_that_file():
    file, wrapper = "package p; message M { optional %s a = 1; }", 'import public "m";'
    old, new = ((("m", file % each),) for each in ("int32", "string"))
    assert conflicts(file % "int32", wrapper, (), old) == ""
    assert conflicts(wrapper, wrapper, old, new) == "FIELD_SCALAR_KIND_CHANGED /M/1"
