"""Records as people write them and as other tools export them, in seeds and `produce --json`."""

import json
import re

import pytest

from kbroker.cli import main
from kbroker.client.json_records import parse_record
from kbroker.common.inputs import UserError
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.seed import parse_given, read_seed

AT, ISO = 2085393600123, "2036-01-31T12:00:00.123Z"
KCAT = (
    b'{"topic":"t","partition":0,"offset":3,"tstype":"create","ts":2085393600123,"broker":1,'
    b'"headers":["a","1","a",null,"b","\xfe"],"key":null,"payload":"\\u0000\xff\xc3\xa9\\n"}'
)
RPK = {"topic": "t", "timestamp": AT, "partition": 0, "offset": 3}
SAVED = {"Offset": 3, "Partition": 0, "Headers": {}, "Timestamp": ISO}
API = {"partition": 0, "offset": 3, "timestamp": ISO, "timestampType": "CREATE_TIME", "key": None}
API |= {"headers": {}, "keySize": None, "headersSize": 0, "keySerde": None}


def api(serde, text, size):
    return API | {"value": text, "valueSerde": serde, "valueSize": size}


def events(message):
    listed = [
        {"type": "PHASE", "phase": {"name": "Polling"}},
        {"type": "MESSAGE", "message": message},
    ]
    listed += [{"type": "DONE", "message": None, "consuming": {}, "cursor": None}]
    return "".join(f"data:{json.dumps(each)}\n\n" for each in listed).encode()


EXPORTS = [
    (KCAT, (None, b"\0\xff\xc3\xa9\n", [("a", b"1"), ("a", None), ("b", b"\xfe")])),
    (
        {"topic": "t", "ts": AT, "headers": {"a": ["1", None]}, "key": "", "payload": None},
        (b"", None, [("a", b"1"), ("a", None)]),
    ),
    (
        RPK | {"key": "k", "value": "v", "headers": [{"key": "a", "value": v} for v in "12"]},
        (b"k", b"v", [("a", b"1"), ("a", b"2")]),
    ),
    (RPK, (None, None, [])),
    (
        SAVED | {"Key": "k", "Value": "é", "Headers": {"a": None}},
        (b"k", b"\xc3\xa9", [("a", None)]),
    ),
    (SAVED, (None, None, [])),
    (
        events(
            API | {"content": "\ufffd", "valueSize": 3, "headers": {"a": "é"}, "headersSize": 3}
        ),
        (None, b"\xef\xbf\xbd", [("a", b"\xc3\xa9")]),
    ),
    (API, (None, None, [])),
    (api("Base64", "AP8=", 2), (None, b"\0\xff", [])),
    (api("Hex", "00 FF", 2), (None, b"\0\xff", [])),
    (api("Int32", "-2", 4), (None, b"\xff\xff\xff\xfe", [])),
    (api("Int64", "-2", 8), (None, b"\xff" * 7 + b"\xfe", [])),
    (api("UInt32", str(2**32 - 2), 4), (None, b"\xff\xff\xff\xfe", [])),
    (api("UInt64", str(2**64 - 2), 8), (None, b"\xff" * 7 + b"\xfe", [])),
    (api("UUIDBinary", "ffffffff-ffff-ffff-ffff-ffffffffffff", 16), (None, b"\xff" * 16, [])),
    (
        b'{"topic": "t", "timestamp": "2036-01-31 13:00:00.123999+01:00", "key": [], '
        b'"value": {"base64": "", "n": [0.10, 1e400, 0.0000001, 12345678901234567890123, true]}}',
        (b"[]", b'{"base64":"","n":[0.10,1E+400,0.0000001,12345678901234567890123,true]}', []),
    ),
]


def write(tmp_path, *records):
    texts = [r if type(r) is bytes else json.dumps(r, indent=2).encode() for r in records]
    (tmp_path / "export").write_bytes(b"\n".join(texts))
    return str(tmp_path / "export")


def seeded(tmp_path, *records):
    return read_seed(write(tmp_path, b'{"topic": "t"}', *records)).records["t"]


@pytest.mark.parametrize(("export", "expected"), EXPORTS)
def test_a_seed_has_the_record_that_was_exported(tmp_path, export, expected):
    (found,) = seeded(tmp_path, export)
    assert (found.key, found.value, found.headers, found.timestamp_ms) == (*expected, AT)


def test_produce_sends_the_records_that_were_exported(kafka, tmp_path, monkeypatch, capfd):
    monkeypatch.delenv("SCHEMA_REGISTRY_URL", raising=False)
    path = write(tmp_path, *(export for export, _ in EXPORTS))
    assert main(["produce", "t", "--json", "--file", path, "--bootstrap", kafka.bootstrap]) == 0
    found = [(r.key, r.value, r.headers, r.timestamp) for r in kafka.records("t")]
    assert found == [(*expected, AT) for _, expected in EXPORTS]
    tombstone, saved = capfd.readouterr().err.splitlines()
    assert "it becomes a tombstone" in tombstone
    assert "kafka-ui saves the text that it shows" in saved


@pytest.mark.parametrize(
    ("export", "fix"),
    [
        (KCAT.decode(errors="replace").encode(), "Use kcat's output unchanged"),
        ({"offset": 0, "payload": None, "payload_error": "?"}, "without -s"),
        ({"offset": 0, "payload": "", "headers": ["a"]}, "[name, value, name, value, ...]"),
        (RPK | {"value": "\ufffd"}, "Export it with kcat -J"),
        (RPK | {"headers": [{"key": "a", "value": "\ufffd"}]}, "Export it with kcat -J"),
        (RPK | {"value": "\ufffd", "key_subject": "s"}, "Export it with kcat -J"),
        (RPK | {"value_size": 3}, "without --meta-only"),
        (SAVED | {"Key": "\ufffd"}, "Export it with kcat -J"),
        (api("Fallback", "\ufffd", 1), "valueSerde=Base64"),
        (api("ProtobufFile", "{}", 2), "valueSerde=Base64"),
        (api("Int32", "x", 4), "valueSerde=Base64"),
        (api("String", None, 4), "valueSerde=Base64"),
        (API | {"headers": {"a": "2"}, "headersSize": 4}, 'remove "headersSize"'),
        (b'{"topic": "t", "value": {"a": "\xe9"}}', "Save the file as UTF-8"),
        (b'{"topic": "t", "value": [NaN]}', "JSON cannot express"),
        ({"topic": "t", "value": 1}, "put it in quotes"),
        ({"topic": "t", "value": {"base64": 1}}, '{"base64": "..."}'),
        ({"topic": "t", "value": "", "timestamp": "2036-01-31T12:00"}, '"2036-01-31T12:00:00Z"'),
        ({"topic": "t", "value": "", "timestamp": "31/01/2036"}, "a time such as"),
        ({"topic": "t", "value": "", "timestamp": "1701011200000"}, "must be a whole number"),
        ({"topic": "t", "value": "", "timestamp": "1969-01-31T12:00Z"}, "before 1970"),
    ],
)
def test_a_record_that_cannot_be_restored_is_refused_with_its_line_and_a_fix(tmp_path, export, fix):
    with pytest.raises(UserError, match=rf"export, line 2\b.*{re.escape(fix)}"):
        seeded(tmp_path, export)


def test_a_record_of_kafka_ui_goes_to_the_topic_above_it(tmp_path):
    path = write(tmp_path, {"topic": "a"}, API, {"topic": "b"}, API, API)
    assert {name: len(each) for name, each in read_seed(path).records.items()} == {"a": 1, "b": 2}
    with pytest.raises(UserError, match=r'line 1 has no topic\. Put \{"topic": "NAME"\}'):
        read_seed(write(tmp_path, API))


def test_an_exported_record_may_have_no_timestamp(tmp_path):
    assert seeded(tmp_path, RPK | {"timestamp": -1})[0].timestamp_ms is None


@pytest.mark.parametrize("bare", [("k", "v"), {"base64": "AA==", "key": "k"}, {"payload": "v"}])
def test_bare_json_in_place_of_a_record_is_not_taken_for_a_value(bare):
    with pytest.raises(InvalidArgument, match=r'goes into \{"value": \.\.\.\}'):
        parse_given(bare, "Record 1")


def test_python_values_that_json_cannot_express_are_refused(monkeypatch):
    monkeypatch.setattr("kbroker.client.json_text.CHARACTERS_MAX", 100_000)
    endless = []
    endless.append(endless)
    for value, problem in [
        ([b""], "contains bytes"),
        ({1: 2}, "must have strings as its keys"),
        (endless, "is nested too deeply"),
        (["x" * 1000] * 101, "has more than 100000 characters"),
    ]:
        with pytest.raises(UserError, match=f"Record 1: value {problem}"):
            parse_record({"value": value}, "Record 1")
