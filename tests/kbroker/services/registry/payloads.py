"""Encodes and decodes one value with one schema, without a registry."""

import json

import pytest

from kbroker.client.record_json.forms import SchemaContext, parse_record
from kbroker.harness.control.errors import InvalidArgument
from kbroker.services.registry.decoding import Decoder
from kbroker.services.registry.encoding import encode_record
from kbroker.services.registry.formats import Source, parse_source
from kbroker.services.registry.formats.parsed import Mode

ID = b"\0\0\0\0\1"


def array(items):
    return {"type": "array", "items": items}


def text_of(schema):
    if isinstance(schema, str) and schema.startswith("syntax"):  # as the registry stores it
        return parse_source(Source("PROTOBUF", schema, (), Mode.NEW)).text
    return schema.decode() if isinstance(schema, bytes) else json.dumps(schema)


def encode_fields(kind, schema, fields):
    source = Source(kind, text_of(schema), (), Mode.STORED)
    given = parse_record(fields, "Line 1", SchemaContext("t", True, encodes_values=True))
    return encode_record(given, lambda name: (name.id or 1, source))


def encode(kind, schema, value, **fields):
    return encode_fields(kind, schema, {"value": value, **fields}).value.removeprefix(ID)


def decode(kind, schema, payload):
    decoder = Decoder("http://registry.invalid")
    decoder.request = lambda *_: (200, {"schemaType": kind, "schema": text_of(schema)})
    return decoder.decode(ID + payload)


def refusal(kind, schema, value, **fields):
    with pytest.raises(InvalidArgument, match=r"^Line 1: the value ") as raised:
        encode(kind, schema, value, **fields)
    return str(raised.value).partition("'t-value': ")[2]
