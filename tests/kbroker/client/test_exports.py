"""Records as people write them and as other tools export them, in seeds and `produce --json`."""

import json
import re

import pytest

from kbroker.cli import main
from kbroker.cli.shared.times import now_ms
from kbroker.client.record_json.forms import SchemaContext, parse_record
from kbroker.client.record_json.notes import NOTES_MAX, Notes
from kbroker.common.inputs import UserError
from kbroker.harness.control.entry_parsing import parse_given
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.seed import read_seed
from kbroker.testing import broker

AT, ISO = 2085393600123, "2036-01-31T12:00:00.123Z"
DAY_MS = 86_400_000
ROUNDED = 1234567890123456800
KCAT = (
    b'{"topic":"t","partition":0,"offset":3,"tstype":"create","ts":2085393600123,"broker":1,'
    b'"headers":["a","1","a",null,"b","\xfe"],"key":null,"payload":"\\u0000\xff\xc3\xa9\\n"}'
)
RPK = {"topic": "t", "timestamp": AT, "partition": 0, "offset": 3}
SAVED = {"Offset": 3, "Partition": 0, "Headers": {}, "Timestamp": ISO}
API = {"partition": 0, "offset": 3, "timestamp": ISO, "timestampType": "CREATE_TIME", "key": None}
API |= {"headers": {}, "keySize": None, "headersSize": 0, "keySerde": None}
SPARK = {"key": "k", "topic": "t", "partition": 0, "offset": 3, "timestamp": ISO}
SPARK |= {"timestampType": 0}
WHOLE = {"topic": "t", "key": "k", "value": "v", "timestamp": AT}
TOMBSTONE = {"missing_value": "tombstone"}
KCL = {"topic": "t", "partition": 0, "offset": 3, "timestamp": AT, "leader_epoch": 0}
KAF = {"key": "", "offset": 3, "partition": 0, "timestamp": ISO}
PROTOBUF = "\0\0\0\0\1\0\x08\x01\x12\x07\n\x05a\ufffdb"  # a string in a nested message
FIXED = "\0\0\0\0\1\2\2\t~~~~~~~~\x15~~~~\x1a\x03\ufffd"  # a message index, and fixed-size numbers


def kafkactl(value, **fields):
    return {"Partition": 0, "Offset": 3, **fields, "Value": value, "Timestamp": ISO}


def wrapped(payload, encoding, size, **fields):
    wrapper = {"payload": payload, "encoding": encoding, "isPayloadNull": encoding == "null"}
    return wrapper | {"schemaId": 0, "size": size} | fields


def sizeless(payload, encoding="text", **fields):
    """Return a key, value or header as Redpanda Console saves it up to release 3.2."""
    return {"payload": payload, "encoding": encoding, **fields}


def with_headers(*payloads):
    headers = [{"key": "a", "value": sizeless(each)} for each in payloads]
    return console(wrapped("v", "text", 1), headers=headers)


def in_sorted_order(fields):
    return dict(sorted(fields.items()))


def console(value, **fields):
    fixed = {"partitionID": 0, "offset": 3, "timestamp": AT, "compression": "uncompressed"}
    fixed |= {"isTransactional": False, "headers": [], "key": wrapped("", "null", 0)}
    return fixed | {"value": value} | fields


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
    (KCL | {"key_base64": "AAAAAAAAAMg=", "value": "{}"}, ((200).to_bytes(8), b"{}", [])),
    (
        KCL
        | {"key": None, "value_base64": "/w==", "headers": [{"key": "a", "value_base64": "/g=="}]},
        (None, b"\xff", [("a", b"\xfe")]),
    ),
    (KCL | {"key": "k", "key_base64": "", "value": "v"}, (b"k", b"v", [])),
    (b'{"topic":"t","timestamp":2085393600.123000000,"value":"v"}', (None, b"v", [])),
    (b'{"topic":"t","timestamp":2085393600.123000000,"value":{}}', (None, b"{}", [])),
    (WHOLE | {"timestamp": float(AT)}, (b"k", b"v", [])),
    (WHOLE | {"headers": [{"key": "a", "stringValue": "1"}]}, (b"k", b"v", [("a", b"1")])),
    (RPK | TOMBSTONE, (None, None, [])),
    (RPK | {"missing_value": "empty"}, (None, b"", [])),
    (KAF | {"topic": "t", "payload": ""} | TOMBSTONE, (None, None, [])),
    (KAF | {"topic": "t", "payload": "", "missing_value": "empty"}, (None, b"", [])),
    (
        console(wrapped({"id": ROUNDED}, "json", 26), large_numbers="keep"),
        (None, b'{"id":%d}' % ROUNDED, []),
    ),
    (console(wrapped([6.02e23], "json", 10)), (None, b"[6.02E+23]", [])),
    (SPARK | {"value": "dg==", "value_encoding": "text"}, (b"k", b"dg==", [])),
    (SPARK | TOMBSTONE, (b"k", None, [])),
    (SPARK | {"value": "v", "headers": [{"key": "a"}]}, (b"k", b"v", [("a", None)])),
    ({"offset": 3, "timestamp": AT, "key": "k"} | TOMBSTONE, (b"k", None, [])),
    ({"offset": 3, "timestamp": AT, "valueSchemaId": None} | TOMBSTONE, (None, None, [])),
    (
        SAVED | {"Key": "k", "Value": "é", "Headers": {"a": None}},
        (b"k", b"\xc3\xa9", [("a", None)]),
    ),
    (SAVED | TOMBSTONE, (None, None, [])),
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
    ({"ts": AT, "payload": PROTOBUF}, (None, PROTOBUF.encode(), [])),
    ({"ts": AT, "payload": FIXED}, (None, FIXED.encode(), [])),
    ({"ts": AT, "payload": "a\ufffd"}, (None, b"a\xef\xbf\xbd", [])),
    # A byte that is not UTF-8 shows that no program has replaced any.
    (b'{"ts":%d,"key":"\xff","payload":"\\u0000\\ufffd"}' % AT, (b"\xff", b"\0\xef\xbf\xbd", [])),
    (
        {"ts": AT, "payload": "\0\ufffd", "offset": 0, "value_encoding": "text"},
        (None, b"\0\xef\xbf\xbd", []),
    ),
    (kafkactl("a b", Headers={"a": "1"}, Key="k"), (b"k", b"a b", [("a", b"1")])),
    (kafkactl(None), (None, None, [])),
    (kafkactl("CJYB", value_encoding="text"), (None, b"CJYB", [])),
    (kafkactl("CJYB", value_encoding="auto"), (None, b"\x08\x96\x01", [])),
    (kafkactl("YWJj", value_encoding="auto"), (None, b"YWJj", [])),
    (kafkactl("YWJj", value_encoding="base64"), (None, b"abc", [])),
    (kafkactl("v", Key="00ff", key_encoding="hex"), (b"\0\xff", b"v", [])),
    (kafkactl("CJYB", exported_by="kafka-ui"), (None, b"CJYB", [])),
    # Each of these has one sign of kafka-ui: a null key, empty headers, or the order of fields.
    (kafkactl("CJYB", Key=None), (None, b"CJYB", [])),
    (kafkactl("CJYB", Headers={}), (None, b"CJYB", [])),
    ({"Value": "CJYB", "Offset": 3, "Partition": 0, "Timestamp": ISO}, (None, b"CJYB", [])),
    ({"Value": "CJYB", **SAVED}, (None, b"CJYB", [])),
    (
        KAF | {"payload": 42, "headers": [{"Key": "YQ==", "Value": v} for v in ("/w==", None)]},
        (None, b"42", [("a", b"\xff"), ("a", None)]),
    ),
    (
        KAF | {"topic": "t", "payload": "v", "headers": [{"key": "a", "value": v} for v in "12"]},
        (None, b"v", [("a", b"1"), ("a", b"2")]),
    ),
    (KAF | {"topic": "t", "payload": {"base64": "AA=="}}, (None, b"\0", [])),  # edited by hand
    # These tools parse JSON, so an object is the record's text even if it has our form of bytes.
    (KAF | {"key": 7, "payload": {"base64": "AA=="}}, (b"7", b'{"base64":"AA=="}', [])),
    (console(wrapped({"base64": "AA=="}, "json", 17)), (None, b'{"base64":"AA=="}', [])),
    (console(wrapped("a", "json", 3)), (None, b'"a"', [])),
    (api("String", "v", 1) | {"valueSchemaId": "5"}, (None, b"v", [])),
    ({"offset": 3, "timestamp": AT, "key": "1234", "value": "v"}, (b"1234", b"v", [])),
    (console(wrapped({"id": 7}, "json", 8)), (None, b'{"id":7}', [])),
    # Some releases show text with control characters in base64.
    (console({"payload": "YQpi", "encoding": "utf8WithControlChars"}), (None, b"a\nb", [])),
    (console({"payload": "a\nb", "encoding": "utf8WithControlChars"}), (None, b"a\nb", [])),
    (console({"payload": "YQpi", "encoding": "text"}), (None, b"YQpi", [])),
    (with_headers('"abc"', '"\\"é\\""'), (None, b"v", [("a", b"abc"), ("a", b'"\xc3\xa9"')])),
    # Older releases add no quotes, as the second header shows.
    (with_headers('"abc"', "abc"), (None, b"v", [("a", b'"abc"'), ("a", b"abc")])),
    (console(sizeless(""), value_encoding="text"), (None, b"", [])),
    (console(sizeless(""), key=sizeless("k", rawPayload="aw==")), (b"k", b"", [])),
    (console({"payload": "?", "rawPayload": "/w=="}), (None, b"\xff", [])),
    (console(wrapped(str(2**62 + 1), "text", 19)), (None, b"%d" % (2**62 + 1), [])),
    (console(wrapped('{"a": 1}', "json", 8)), (None, b'{"a": 1}', [])),
    (console(wrapped("", "null", 0), key=wrapped("", "text", 0)), (b"", None, [])),
    (console(wrapped("a", "text", 3), key=wrapped(12, "text", 2)), (b"12", b'"a"', [])),
    (console(wrapped("\ufffd", "binary", 1, rawPayload="/w==")), (None, b"\xff", [])),
    (
        console(
            wrapped("v", "text", 1), headers=[{"key": "a", "value": wrapped('"é"', "text", 2)}]
        ),
        (None, b"v", [("a", b"\xc3\xa9")]),
    ),
    (  # as AKHQ has it
        {"partition": 0, "offset": 3, "timestamp": ISO, "keySchemaId": None, "valueSchemaId": None}
        | {"headers": [{"key": "a", "value": None}], "key": "k", "value": "v", "exceptions": []}
        | {"topic": {"name": "t"}},
        (b"k", b"v", [("a", None)]),
    ),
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


@pytest.fixture(scope="module")
def shared():
    with broker(topics=["t"]) as kafka:
        yield kafka


@pytest.fixture
def produce(shared, tmp_path, monkeypatch, capfd):
    """Run `produce --json` with a record, and return its status and its standard error."""
    monkeypatch.delenv("SCHEMA_REGISTRY_URL", raising=False)

    def produce(record, *options):
        words = ["--file", write(tmp_path, record), "--bootstrap", shared.bootstrap, *options]
        return main(["produce", "t", "--json", *words]), capfd.readouterr().err

    return produce


@pytest.mark.parametrize(("export", "expected"), EXPORTS)
def test_a_seed_has_the_record_that_was_exported(tmp_path, export, expected):
    (found,) = seeded(tmp_path, export)
    assert (found.key, found.value, found.headers, found.timestamp_ms) == (*expected, AT)


def test_produce_sends_the_records_that_were_exported(kafka, tmp_path, monkeypatch, capfd):
    monkeypatch.delenv("SCHEMA_REGISTRY_URL", raising=False)
    path = write(tmp_path, *(export for export, _ in EXPORTS))
    options = ["--json", "--keep-schema-ids", "--file", path, "--bootstrap", kafka.bootstrap]
    assert main(["produce", "t", *options]) == 0
    found = [(r.key, r.value, r.headers, r.timestamp) for r in kafka.records("t")]
    assert found == [(*expected, AT) for _, expected in EXPORTS]
    warnings = [
        "the header 'a' has no value",
        "kafka-ui saves the text that it shows",
        "--output json-each-row keeps them",
        "the value may differ from the record's",
        "Topic 't' did not exist",
    ]
    for line, warning in zip(capfd.readouterr().err.splitlines(), warnings, strict=True):
        assert warning in line


@pytest.mark.parametrize(
    ("export", "fix"),
    [
        (KCAT.decode(errors="replace").encode(), "Use kcat's output unchanged"),
        ({"offset": 0, "payload": None, "payload_error": "?"}, "without -s"),
        ({"offset": 0, "payload": "", "headers": ["a"]}, "[name, value, name, value, ...]"),
        (RPK | {"value": "\ufffd"}, "Export it with kcat -J"),
        (RPK | {"value": "", "headers": [{"key": "a", "value": "\ufffd"}]}, "with kcat -J"),
        ({"offset": 0, "value": "\ufffd"}, "Export it with kcat -J"),
        *(
            (each, "may be a tombstone or an empty value")
            for each in (RPK, SPARK, SAVED, API | {"valueSize": 0}, KAF | {"payload": ""})
        ),
        (console(wrapped("v", "text", 1), key=sizeless(ROUNDED)), "has probably rounded"),
        (console(sizeless({"id": ROUNDED}, "json")), "has probably rounded"),
        (console(wrapped({"id": str(ROUNDED)}, "json", 26)), "has probably put the number"),
        (KAF | {"payload": {"id": -ROUNDED}}, "has probably rounded"),
        (KAF | {"payload": {"id": 2**53}}, "has probably rounded"),  # from 2**53 + 1
        (SPARK | {"value": "dg=="}, "'dg==' is probably base64"),
        ({"topic": "t", "offset": 4, "value": "dg==", "timestamp_type": 0}, "probably base64"),
        (SPARK | {"value": "eyJpZCI6NzB9"}, "is probably base64"),
        (SPARK | {"value": {"type": "Buffer", "data": [1]}}, "a Buffer of Node.js"),
        (RPK | {"value": "\ufffd", "key_subject": "s"}, "Export it with kcat -J"),
        (KCL | {"key_base64": "!", "value": "v"}, "key_base64 is not valid base64"),
        (KCL | {"key": None, "keyHex": "00", "value": "v"}, "'keyHex' may hold the key"),
        (KCL | {"message_key": 7, "value": "v"}, "'message_key' may hold the key"),
        (SPARK | {"raw_value": "00"} | TOMBSTONE, "'raw_value' may hold the value"),
        (WHOLE | {"timestamp": 1.5}, "must be a whole number"),
        (RPK | {"value_size": 3}, "without --meta-only"),
        (SAVED | {"Key": "\ufffd"} | TOMBSTONE, "Export it with kcat -J"),
        (api("Fallback", "\ufffd", 1), "valueSerde=Base64"),
        (api("ProtobufFile", "{}", 2), "valueSerde=Base64"),
        (api("Int32", "x", 4), "valueSerde=Base64"),
        (api("String", None, 4), "valueSerde=Base64"),
        (API | {"headers": {"a": "2"}, "headersSize": 4}, 'remove "headersSize"'),
        (b'{"topic": "t", "value": {"a": "\xe9"}}', "Save the file as UTF-8"),
        (b'{"topic": "t", "value": [NaN]}', "JSON cannot express"),
        ({"topic": "t", "Key": "k", "value": {"id": 7}}, "Did you mean key?"),
        ({"topic": "t", "value": "", "header": {"a": "1"}}, "Did you mean headers?"),
        ({"topic": "t", "value": "", "kye": "k"}, "Did you mean key?"),
        ({"topic": "t", "value": "", "partiton": 0}, "Did you mean partition?"),
        ({"topic": "t", "value": "", "valueSubject": "s"}, "Did you mean value_subject?"),
        (SPARK | {"Value": "v"} | TOMBSTONE, "Did you mean value?"),
        (SPARK | {"value_size": 3}, "without --meta-only"),
        ({"topic": "t", "offset": 0, "timestamp_type": "CreateTime"}, 'with a "value"'),
        ({"offset": 0, "value": "", "Key": "k"}, "Did you mean key?"),
        ({"offset": 0, "body": "v"}, "Unknown field 'body'"),
        ({"offset": 0, "value": "", "exported_by": "jq"}, "must be one of kbroker, kcat"),
        ({"offset": 0, "value": "a", "value_encoding": "base64"}, "is not valid base64"),
        ({"offset": 0, "value": "ab-cd", "value_encoding": "base64"}, "is not valid base64"),
        # Replaced bytes in a number, in a string, and in a nested message.
        ({"offset": 0, "payload": "\x08\ufffd\x01"}, "Use kcat's output unchanged"),
        ({"offset": 0, "payload": "\n\x03a\ufffdb"}, "Use kcat's output unchanged"),
        ({"offset": 0, "payload": "\n\x05\x08\ufffd\x01\x10\x01"}, "kcat's output unchanged"),
        # In a fixed-size number, in a schema id, and in bytes that are no Protobuf message.
        ({"offset": 0, "payload": "\r\0\ufffd"}, "Use kcat's output unchanged"),
        ({"offset": 0, "payload": "\0\0\ufffd\0\n\x01a"}, "Use kcat's output unchanged"),
        ({"offset": 0, "payload": "\x02\x03\ufffd"}, "Use kcat's output unchanged"),
        ({"offset": 0, "payload": "\x0b\x12\x03\ufffd"}, "Use kcat's output unchanged"),
        ({"offset": 0, "payload": "\ud800"}, "half of a surrogate pair"),
        ({"Value": "CJYB", "exported_by": "kafkactl"}, "'CJYB' may be text or base64"),
        (kafkactl("CJYB"), "'CJYB' may be text or base64"),
        (KAF | {"payload": "\x08\ufffd\x01"}, "bytes that kaf has replaced"),
        (console(wrapped("\ufffd", "binary", 1)), "Include raw data"),
        (console(wrapped(1234, "uint", 4)), "Include raw data"),
        (console(wrapped("", "text", 9)), "lacks the value"),
        (console(wrapped("", "json", 30012)), "lacks the value"),
        (console(wrapped("", "avro", 30012, schemaId=5)), "lacks the value"),
        (console(sizeless("", "json")), "lacks the value"),
        (console({"encoding": "text"}), "lacks the value"),
        (console(wrapped("v", "text", 1), key=sizeless("", "json")), "lacks the key"),
        (console(sizeless("")), "may lack the value"),
        (console(sizeless(ROUNDED)), "has probably rounded"),
        (console({"payload": "?"}), "Include raw data"),
        (console(wrapped(1.1, "text", 4)), 'remove "size"'),
        (console(wrapped("", "json", 9, isPayloadTooLarge=True)), "'isPayloadTooLarge'"),
        ({"topic": "t", "value": 1}, "put it in quotes"),
        ({"topic": "t", "value": {"base64": 1}}, '{"base64": "..."}'),
        ({"topic": "t", "value": "", "timestamp": "2036-01-31T12:00"}, '"2036-01-31T12:00:00Z"'),
        ({"topic": "t", "value": "", "timestamp": "31/01/2036"}, "a time such as"),
        ({"topic": "t", "value": "", "timestamp": "1701011200000"}, "must be a whole number"),
        ({"topic": "t", "value": "", "timestamp": "1969-01-31T12:00Z"}, "before 1970"),
    ],
)
def test_a_record_that_cannot_be_restored_is_refused_with_its_line_and_a_fix(
    tmp_path, produce, export, fix
):
    with pytest.raises(UserError, match=rf"export, line 2\b.*{re.escape(fix)}"):
        seeded(tmp_path, export)
    status, error = produce(export)
    assert status == 1
    assert fix.replace("Save the file as", "is not") in error


@pytest.mark.parametrize(
    ("export", "value", "warning"),
    [
        (
            {"topic": "t", "value": {"payload": 1, "encoding": "json"}},
            b'{"payload":1,"encoding":"json"}',
            "If Redpanda Console has added them",
        ),
        ({"offset": 0, "value": "CJYB"}, b"CJYB", "If it is base64"),
        ({"offset": 0, "payload": "CJYB"}, b"CJYB", "If it is base64"),
        (kafkactl("089601"), b"089601", "If it is hex"),
        (kafkactl("v", Headers={"a": "/w=="}), b"v", "the header 'a' is stored as the text"),
        (RPK | {"value": "v", "headers": [{"key": "a", "value": ""}]}, b"v", "a header is empty"),
        (in_sorted_order(RPK) | {"value": "CJYB"}, b"CJYB", "If it is base64"),
        (console(wrapped({"id": 7}, "json", 9)), b'{"id":7}', "Include raw data"),
        (console({"payload": {"id": 7}, "encoding": "json"}), b'{"id":7}', "Include raw data"),
        (console(sizeless("v")), b"v", "the quotes around a string"),
        (console(wrapped("v", "text", 1), key=sizeless("")), b"v", "may lack the key"),
        (with_headers('""'), b"v", "a header is empty"),
        (in_sorted_order(SAVED | {"Headers": {"a": "1"}, "Value": "user"}), b"user", "base64"),
        (in_sorted_order(kafkactl("v", Key="CJYB")), b"v", "If it is base64"),
        (WHOLE | {"valueSubject": None}, b"v", "ignored: valueSubject."),
        (SPARK | {"message_id": "x"} | TOMBSTONE, None, "ignored: message_id."),
        (SPARK | {"value": "v", "headers": [{"key": "a", "value": "YWJj"}]}, b"v", "header 'a'"),
        (SPARK | {"value": {"bytes": "v"}}, b'{"bytes":"v"}', "wrapped the record's bytes"),
        ({"offset": 0, "key": {"data": [1]}, "value": "v"}, b"v", "wrapped the record's bytes"),
        ({"offset": 0, "payload": [1]}, b"[1]", "wrapped the record's bytes"),
        (WHOLE | {"key": sizeless("k")}, b"v", "If Redpanda Console has added them"),
        *(
            (record | {name: content}, b"v", f"ignored: {name}.")
            for record in (WHOLE, WHOLE | RPK)
            for name, content in [
                *(("key_size", 1), ("value_size", 1), ("message_id", "x"), ("topic_id", "x")),
                *(("time", ISO), ("headers_count", 0), ("tags", ["a"]), ("truncated", True)),
                ("schema_id", 1),
            ]
        ),
        ({"offset": 0, "payload": "v", "ts": AT, "timestamp": ISO}, b"v", "ignored: ts."),
        (KCL | {"value": "v", "key_size": -1, "monkey": "x"}, b"v", "ignored: key_size, monkey."),
        (kafkactl("0A0B0C"), b"0A0B0C", "If it is hex"),
        (RPK | {"value": "v", "size": 1, "checksum": 5}, b"v", "ignored: size, checksum."),
        ({"offset": 0, "value": "v", "exceededFields": ""}, b"v", "ignored: exceededFields."),
    ],
)
def test_a_record_that_may_have_meant_other_bytes_causes_a_warning(
    tmp_path, caplog, produce, export, value, warning
):
    assert seeded(tmp_path, export)[0].value == value
    assert warning in caplog.text
    status, error = produce(export)
    assert status == 0
    assert warning in error


def test_many_unknown_fields_do_not_hide_a_warning_about_content(tmp_path, caplog):
    extras = (WHOLE | {f"extra{n}": n} for n in range(NOTES_MAX + 5))
    seeded(tmp_path, *extras, SPARK | {"value": "CJYB"})
    assert len(caplog.messages) == NOTES_MAX + 2
    assert "not shown" in caplog.messages[-2]
    assert "If it is base64" in caplog.messages[-1]


def test_a_record_in_a_program_is_refused_for_any_unknown_field():
    with pytest.raises(InvalidArgument, match="Unknown field 'id'"):
        parse_given({"id": 7, "value": "2.50"}, "Record 1", SchemaContext("t", False), Notes())


@pytest.fixture
def produce_aged(shared, tmp_path, capfd):
    """Produce records of these ages to a topic named for the test. Return status and errors."""

    def produce(ages_days, *options):
        times = (now_ms() - int(each * DAY_MS) for each in ages_days)
        path = write(tmp_path, *({"key": "k", "value": "v", "timestamp": each} for each in times))
        words = ["--json", "--file", path, "--bootstrap", shared.bootstrap, *options]
        return main(["produce", tmp_path.name, *words]), capfd.readouterr().err

    return produce


@pytest.mark.parametrize(
    ("config", "age_days", "is_refused"),
    [
        ("", 8, True),
        ("", 1, False),
        (f"retention.ms={DAY_MS // 24}", 1, True),
        (f"retention.ms={30 * DAY_MS}", 8, False),
        ("retention.ms=-1", 8, False),
        ("cleanup.policy=compact", 8, False),
        ("cleanup.policy=compact,delete", 8, True),
        ("message.timestamp.type=LogAppendTime", 8, False),
    ],
)
def test_produce_refuses_a_record_that_the_topics_retention_would_delete(
    shared, tmp_path, produce_aged, config, age_days, is_refused
):
    topic = tmp_path.name
    shared.create_topics([f"{topic}:1:{config}" if config else topic])
    status, errors = produce_aged([0, age_days, 0])
    assert (status, "--allow-expired" in errors, bool(errors)) == (is_refused,) * 3
    assert len(shared.records(topic)) == (0 if is_refused else 3)
    assert produce_aged([age_days], "--allow-expired") == (0, "")
    assert produce_aged([age_days], "--timestamp=now") == (0, "")


def test_produce_warns_once_of_records_that_have_little_time_left(shared, tmp_path, produce_aged):
    shared.create_topics([tmp_path.name])
    status, errors = produce_aged([6.5, 6.6])
    assert (status, errors.count("may be deleted soon")) == (0, 1)


def test_a_topic_that_produce_creates_keeps_old_records(
    shared, tmp_path, produce_aged, monkeypatch
):
    monkeypatch.setattr("kbroker.cli.shared.streams.line_input.READ_BYTES", 50)
    assert produce_aged([30, 1, 60])[0] == 0
    assert int(shared.configs.get(topic=tmp_path.name)["retention.ms"]) // DAY_MS == 67


@pytest.mark.parametrize("api", ["DescribeConfigs", "IncrementalAlterConfigs"])
def test_old_records_are_refused_if_produce_may_not_read_or_raise_the_retention(
    shared, tmp_path, produce_aged, api
):
    with shared.faults.add(api=api, error="TOPIC_AUTHORIZATION_FAILED"):
        status, errors = produce_aged([8])
        assert (status, "--allow-expired" in errors) == (1, True)
        assert produce_aged([1]) == (0, "")
    assert len(shared.records(tmp_path.name)) == 1


def test_the_advice_for_a_missing_value_names_the_option(produce, shared):
    assert "add --missing-value tombstone" in produce(SPARK)[1]
    assert produce(SPARK, "--missing-value=tombstone") == (0, "")
    assert shared.records("t")[-1].value is None


def test_the_advice_for_an_ambiguous_export_names_its_form(tmp_path, produce, shared):
    export = kafkactl("CJYB", Key="user")
    with pytest.raises(UserError, match=r'with {"topic": "t", "key_encoding": "text"}'):
        seeded(tmp_path, export)
    line = {"topic": "t", "key_encoding": "text", "value_encoding": "auto"}
    (found,) = read_seed(write(tmp_path, line, export)).records["t"]
    assert "add --key-encoding text" in produce(export)[1]
    assert produce(export, "--key-encoding=text", "--value-encoding=auto") == (0, "")
    sent = shared.records("t")[-1]
    assert (found.key, found.value) == (sent.key, sent.value) == (b"user", b"\x08\x96\x01")


def test_a_records_own_encoding_wins_over_that_of_its_topic_or_the_option(
    tmp_path, produce, shared
):
    export = kafkactl("CJYB", value_encoding="text")
    line = {"topic": "t", "value_encoding": "base64"}
    (found,) = read_seed(write(tmp_path, line, export)).records["t"]
    assert produce(export, "--value-encoding=base64") == (0, "")
    assert found.value == shared.records("t")[-1].value == b"CJYB"


@pytest.mark.parametrize("key", ["CJYB", "\ufffd"])
def test_a_key_that_produce_replaces_is_no_reason_to_refuse_a_record(produce, shared, key):
    assert produce(kafkactl("v", Key=key), "--key=new") == (0, "")
    assert shared.records("t")[-1].key == b"new"


@pytest.mark.parametrize(
    ("export", "option"),
    [
        (WHOLE | {"timestamp": "yesterday"}, "--timestamp=now"),
        ({"offset": 0, "ts": "yesterday", "payload": "v"}, "--timestamp=now"),
        (WHOLE | {"partition": -1}, "--partition=0"),
        (WHOLE | {"partition": "t-0"}, "--repartition"),
        (KCL | {"key_base64": "!", "value": "v"}, "--key=new"),
        (KCL | {"key_hex": "00", "value": "v"}, "--key=new"),
        (console(wrapped("v", "text", 1), key=sizeless("", "json")), "--key=new"),
    ],
)
def test_a_field_that_an_option_replaces_is_not_refused(produce, shared, export, option):
    assert produce(export)[0] == 1
    assert produce(export, option) == (0, "")
    assert shared.records("t")[-1].value == b"v"


def from_kcat(key, value=b"v"):
    fields = {"topic": "t", "offset": 0, "ts": AT}
    fields |= {"key": key.decode(errors="surrogateescape"), "payload": value.decode()}
    return json.dumps(fields, ensure_ascii=False).encode(errors="surrogateescape")


@pytest.mark.parametrize(
    ("keys", "is_stored"),
    [
        ([(1).to_bytes(4) + AT.to_bytes(8)], True),  # windowed
        ([(10**9).to_bytes(8) + AT.to_bytes(8)], True),
        ([n.to_bytes(4) + b"name" * 2 for n in range(1, 20)], True),
        ([b"\0\0\0\0\7\2k", *(b"\2%d" % n for n in range(20))], True),
        ([b"\0\0\0\0\7\2k", *(b"text %d" % n for n in range(20))], False),
        ([b"\0\0\0\0\7\x14" + b"k" * 10], False),  # as long as a UUID
        ([b"\0\0\0\1\0\x0csix ch"], False),  # the id 256, and as long as a windowed key
        ([b"\0\0\0\0\7\2%c" % n for n in range(20)], False),
    ],
)
def test_a_leading_zero_is_a_schema_id_only_if_the_rest_and_the_neighbours_fit_one(
    produce, shared, keys, is_stored
):
    before = len(shared.records("t"))
    status, error = produce(b"\n".join(map(from_kcat, keys)))
    assert (status, "exported with the schema id" in error) == (not is_stored,) * 2
    assert [each.key for each in shared.records("t")[before:]] == (keys if is_stored else [])


def test_a_wrong_form_is_refused_at_the_line_of_its_topic(tmp_path):
    with pytest.raises(UserError, match="line 1: key_encoding must be one of text, base64"):
        read_seed(write(tmp_path, {"topic": "t", "key_encoding": "utf8"}))


def test_a_named_tool_decides_whether_a_value_is_a_wrapper(produce, shared):
    record = {"value": {"payload": {"id": 7}, "encoding": "json"}}
    assert produce(record, "--exported-by=redpanda-console")[0] == 0
    assert produce(record, "--exported-by=kbroker") == (0, "")
    found = [json.loads(each.value) for each in shared.records("t")[-2:]]
    assert found == [{"id": 7}, record["value"]]


@pytest.mark.parametrize(
    "export",
    [
        kafkactl('{"id":7}', valueSchema="{}", valueSchemaId=5),
        console(wrapped({"id": 7}, "avro", 6, schemaId=5)),
        {"offset": 3, "content": '{"id":7}', "valueSize": 6, "valueSchemaId": "5"},
        api("SchemaRegistry", '{"id":7}', 6) | {"valueDeserializeProperties": {"id": 5}},
        {"offset": 3, "value": '{"id":7}', "valueSchemaId": "5"},
    ],
)
def test_a_decoded_value_keeps_the_id_of_its_schema(export):
    (part,) = parse_given(export, "Record 1", SchemaContext("t", False), Notes()).unencoded
    assert (part.name, part.content, part.schema.id) == ("value", b'{"id":7}', 5)


def test_a_record_of_kafka_ui_goes_to_the_topic_above_it(tmp_path):
    path = write(tmp_path, {"topic": "a"}, API, {"topic": "b"}, API, API)
    assert {name: len(each) for name, each in read_seed(path).records.items()} == {"a": 1, "b": 2}
    with pytest.raises(UserError, match=r'line 1 has no topic\. Put \{"topic": "NAME"\}'):
        read_seed(write(tmp_path, API))


def test_an_exported_record_may_have_no_timestamp(tmp_path):
    assert seeded(tmp_path, RPK | {"timestamp": -1, "value": "v"})[0].timestamp_ms is None


@pytest.mark.parametrize("bare", [("k", "v"), {"base64": "AA==", "key": "k"}, {"payload": "v"}])
def test_bare_json_in_place_of_a_record_is_not_taken_for_a_value(bare):
    with pytest.raises(InvalidArgument, match=r'goes into \{"value": \.\.\.\}'):
        parse_given(bare, "Record 1", SchemaContext("t", False), Notes())


def test_python_values_that_json_cannot_express_are_refused(monkeypatch):
    monkeypatch.setattr("kbroker.client.record_json.text.CHARACTERS_MAX", 100_000)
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
