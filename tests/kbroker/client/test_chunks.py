"""A chunk of records gives what its lines and objects give one by one."""

import json
import subprocess
import sys
from decimal import Decimal
from functools import partial

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kbroker.client.record_json.forms import (
    GivenRecord,
    LineFormat,
    SchemaContext,
    bytes_json,
    is_exported,
    likely_schema_id,
    own_fields,
    parse_record,
    plain_runs,
    record_fields,
)
from kbroker.client.record_json.input import LONG_INPUT_LINES, JsonInput
from kbroker.client.record_json.notes import Notes
from kbroker.client.record_json.text import json_bytes
from kbroker.client.records.reading import ConsumedRecord
from kbroker.common.inputs import UserError
from kbroker.storage.record.batch import TimestampType

SCHEMA_ID = {"base64": "AAAAAAc="}
USUAL = {"topic": "t", "partition": 2, "offset": 5, "timestamp": 7, "timestamp_type": "CreateTime"}
USUAL |= {"key": "é", "value": "v", "headers": [["h", None]]}
CONTENTS = [
    *(None, "", "\ud800", "\0" * 8, "\0\0\0\0\1x", b"\xff", SCHEMA_ID, {"base64": "!"}, 1, True),
    *({"a": Decimal("1.50")}, [], {"payload": "p", "encoding": "text"}, {"a": float("nan")}),
]
CHANGES = [
    *((name, each) for name in ("key", "value") for each in CONTENTS),
    *((name, each) for name in ("partition", "timestamp") for each in (None, -1, True, 2**63, "0")),
    *(("headers", each) for each in (0, "h", {"h": "v"}, [["h"]], [["h", {"a": 1}]])),
    ("headers", [["__value_schema_id", SCHEMA_ID]]),
    *(("value_subject", "s"), ("value_encoding", "hex"), ("vaule", "v"), ("topic", 1)),
    *(("timestamp_type", each) for each in (0, None, [], "CREATE_TIME")),
]
OBJECTS = st.builds(
    lambda omitted, changes: {n: v for n, v in USUAL.items() if n not in omitted} | dict(changes),
    st.sets(st.sampled_from(list(USUAL)), max_size=3),
    st.lists(st.sampled_from(CHANGES), max_size=2),
)
CONTEXTS = st.builds(
    partial(SchemaContext),  # Hypothesis would evaluate the annotations of the class
    topic=st.just("t"),
    has_registry=st.booleans(),
    defaults=st.sampled_from([{}, {}, {}, {"key_subject": "s"}, {"value_encoding": "hex"}]),
    keeps_ids=st.booleans(),
    stores_json=st.booleans(),
)
BYTES = st.none() | st.binary() | st.text().map(str.encode)
CONSUMED = st.builds(
    ConsumedRecord,
    st.text(),
    *[st.integers()] * 3,
    st.sampled_from(TimestampType),
    *[BYTES] * 2,
    st.lists(st.tuples(st.text() | st.just("\udcff"), BYTES), max_size=2).map(tuple),
)
NUMBERS = st.from_regex(r"-?[0-9]{1,22}(\.[0-9]{0,3})?([eE][-+]?[0-9]{0,21})?", fullmatch=True)
ESCAPES = ["é", "\t", "\udcff", r"\n", r"\x", r"\u0000", r"\ud83d", r"\ude00"]
STRINGS = st.lists(st.sampled_from(ESCAPES), max_size=2).map(lambda each: f'"{"".join(each)}"')
LINES = st.builds(
    str.__mod__,
    st.sampled_from(['{"value":[%s]}', ' {"value":"v","a":%s}\r', '{"a":%s,"b":1,"a":2}']),
    NUMBERS | STRINGS | st.sampled_from(["NaN", "9" * 5000, "[" * 100_000]),
) | st.sampled_from(
    ["{}", "{}{}", "", "3", '{"type":"PHASE"}', "[", "]", ",", "{", "}", "data:{}", "[{}]", "{} x"]
)


@pytest.mark.slow
@settings(max_examples=300)
@given(st.lists(OBJECTS, max_size=4), CONTEXTS)
def test_a_plain_record_is_what_the_full_parser_accepts_without_a_warning(objects, context):
    found = []
    for run in plain_runs(objects, context):
        found += run if isinstance(run, list) else [run]
    for index, (given_fields, record) in enumerate(zip(objects, found, strict=True)):
        if record != index:
            warnings = []
            fields = own_fields(given_fields, "", context, context.defaults, Notes(warnings.append))
            assert (record, warnings) == (parse_record(fields, "", context), [])
            assert context.keeps_ids or not (is_exported(fields) and likely_schema_id(record))


def test_an_export_is_one_run_up_to_a_record_with_too_high_a_partition():
    objects = [USUAL, USUAL | {"value": {"base64": "/w=="}}, USUAL | {"partition": 3}, USUAL]
    record = GivenRecord("é".encode(), b"v", [("h", None)], 7, 2)
    runs = list(plain_runs(objects, SchemaContext("t", has_registry=True), partition_max=2))
    assert runs == [[record, record._replace(value=b"\xff")], 2, [record]]


def values_of(lines, long_input_lines):
    found = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("kbroker.client.record_json.input.LONG_INPUT_LINES", long_input_lines)
        try:
            found.extend(JsonInput("Line").read_all(lines))
        except UserError as error:
            found.append(str(error))
    return repr(found)  # which tells a float from a Decimal


@settings(max_examples=300)
@given(st.lists(LINES, max_size=6))
def test_lines_give_the_same_values_and_errors_in_a_long_input_as_in_a_short_one(lines):
    in_bytes = [each.encode(errors="surrogateescape") for each in lines]
    assert values_of(lines, 0) == values_of(in_bytes, 0) == values_of(in_bytes, 100)


def test_a_long_input_of_one_object_on_each_line_is_one_chunk():
    (chunk,) = JsonInput("Line").read(['{"value":"é"}'] * LONG_INPUT_LINES)
    assert (len(chunk.values), chunk.where(2)) == (LONG_INPUT_LINES, "Line 3")


def test_a_short_seed_does_not_import_msgspec(tmp_path):
    (tmp_path / "seed").write_text('{"topic":"t","value":{"a":1}}\n' * 100)
    program = (
        "import sys, kbroker.harness.control.seed as s; s.read_seed('seed'); print(*sys.modules)"
    )
    modules = subprocess.check_output([sys.executable, "-c", program], cwd=tmp_path, text=True)
    assert "msgspec" not in modules.split()


@given(
    st.recursive(
        st.none() | st.booleans() | st.integers() | st.text() | st.floats(-1e300, 1e300),
        lambda each: st.lists(each) | st.dictionaries(st.text(), each),
        max_leaves=8,
    )
)
def test_content_is_printed_like_compact_json(content):
    expected = json.dumps(content, ensure_ascii=False, separators=(",", ":"))
    assert json_bytes(content, "") == expected.encode()


@given(CONSUMED, st.sampled_from([{}, {"value_schema_id": 1, "value_branches": {"/a": "%s"}}]))
def test_a_line_is_the_json_of_the_fields_of_its_record(record, schema_fields):
    fields = record_fields(record) | schema_fields
    for separators in ((",", ":"), (", ", ": ")):
        expected = json.dumps(fields, ensure_ascii=False, separators=separators, default=bytes_json)
        assert LineFormat(*separators).line(record, schema_fields) == expected
