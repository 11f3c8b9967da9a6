"""`kbroker produce` and the console's form write JSON with the registry's schemas."""

import errno
import json
import re
import socket
import subprocess

import pytest

from kbroker import testing
from kbroker.cli import main
from kbroker.client.record_json.forms import bytes_json
from kbroker.harness.control.errors import InvalidArgument
from kbroker.services.registry import REGISTRY_URL_VARIABLE
from kbroker.services.registry.decoding import Decoder
from tests.kbroker.services.registry.clients import Http, record
from tests.kbroker.services.registry.shop import ORDERS, PRICE, SCHEMA_LINES, write_seed
from tests.kbroker.services.web.serving import KBROKER, fetch, started

KEY_SCHEMA = {"subject": "key", "type": "AVRO", "schema": '"string"'}
MORE_SCHEMAS = [KEY_SCHEMA | {"subject": e} for e in ("bills-key", "bills-value", "receipts-value")]
ORDER = json.dumps(ORDERS["avro"])
WRONG = json.dumps(ORDERS["avro"] | {"price": "0.001"})


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    seed = write_seed(tmp_path_factory.mktemp("shop"), [*SCHEMA_LINES, KEY_SCHEMA, *MORE_SCHEMAS])
    topics = ["no-subject", "copy", "binary8", "binary12", "free", "open"]
    topics += ["bills", "same", "doubtful", "late", "short", "early", "java", "full", "foreign"]
    with testing.broker(topics=topics, seed=seed, registry=True) as kafka:
        yield kafka


@pytest.fixture
def run(served, monkeypatch, capfd, tmp_path):
    """Run a command in this process, and return its status and its two outputs."""
    monkeypatch.setenv(REGISTRY_URL_VARIABLE, served.registry_url)

    def run(*words, lines=None):
        if lines is not None:
            (tmp_path / "input").write_text("".join(f"{each}\n" for each in lines), "utf-8")
            words = *words, f"--file={tmp_path}/input"
        return main([*words, f"--bootstrap={served.bootstrap}"]), *capfd.readouterr()

    return run


def contents(kafka, topic):
    return [(each.key, each.value, each.headers, each.timestamp) for each in kafka.records(topic)]


def test_json_for_a_subject_is_refused_if_the_registry_is_not_given(served, run, monkeypatch):
    monkeypatch.delenv(REGISTRY_URL_VARIABLE)
    lines = [f'{{"value": {ORDER}}}']
    status, _, error = run("produce", "bills", "--json", lines=lines)
    assert status == 1
    assert "subject 'bills-value'. To encode the value with it, add --registry-url URL." in error
    status, _, error = run("produce", "bills", "--json", lines=['{"key": {}, "value": null}'])
    assert (status, "subject 'bills-key'" in error) == (1, True)
    assert served.records("bills") == []
    assert run("produce", "no-subject", "--json", lines=lines) == (0, "", "")
    assert run("produce", "bills", "--json", lines=[json.dumps({"value": ORDER})]) == (0, "", "")


@pytest.mark.parametrize(
    ("export", "status", "ending"),
    [
        ({"Partition": 0, "Offset": 0, "Value": ORDER}, 1, "add --registry-url URL."),
        ({"offset": 0, "value": ORDER}, 1, "To store it without a schema, add --raw."),
        ({"offset": 0, "value": ORDER, "raw": True}, 0, ""),
        ({"offset": 0, "value": ORDER, "exported_by": "kbroker"}, 0, ""),
    ],
)
def test_exported_text_for_a_subject_is_noticed_if_the_registry_is_not_given(
    run, monkeypatch, export, status, ending
):
    monkeypatch.delenv(REGISTRY_URL_VARIABLE)
    found, _, error = run("produce", "receipts", "--json", lines=[json.dumps(export)])
    assert (found, ending in error, "as a string" in error) == (status, True, False), error


def test_json_is_stored_with_a_warning_if_the_subjects_cannot_be_read(served, run, monkeypatch):
    monkeypatch.delenv(REGISTRY_URL_VARIABLE)
    lines = ['{"value": {"id": 7}}'] * 2
    with served.faults.add(api="Fetch", topic="_schemas", error="TOPIC_AUTHORIZATION_FAILED"):
        status, _, denied = run("produce", "unchecked", "--json", lines=lines)
    assert (status, denied.count("since _schemas cannot be read")) == (0, 1)
    monkeypatch.setattr("kbroker.cli.shared.records.encoding.LOOKUP_S", 0)
    status, _, late = run("produce", "unchecked", "--json", lines=lines)
    assert (status, late.count("cannot be read: It takes too long.")) == (0, 1)
    assert [each.value for each in served.records("unchecked")] == [b'{"id":7}'] * 4


def test_decoded_lines_are_produced_as_equal_records(served, run):
    invoice = ORDERS["avro"] | {"payment": {"Invoice": {"ref": "r"}}, "price": "9" * 22 + ".01"}
    records = [{"value": order, "value_subject": f"{name}-value"} for name, order in ORDERS.items()]
    records += [
        {"value": invoice, "value_subject": "avro-value", "key": "k", "key_subject": "key"},
        {"value": {"cents": 1}, "value_subject": "proto-value", "value_message": "Refund.Amount"},
        {"value": '{"price":0.10}', "value_subject": "json-value"},
        {"value": ORDERS["proto"], "value_subject": "proto-value"}
        | {"headers": {"__value_schema_id": b""}},
        {"value": None, "key": "k", "key_subject": "key"},
        b"\0\0\0\0\x63 of an unknown schema",
        "plain",
    ]
    served.produce("mixed", records)
    _, printed, _ = run("consume", "mixed", "--from-beginning", "--until-end", "--decode", "--json")
    lines = list(map(json.loads, printed.splitlines()))
    assert json.loads(lines[0]["value"]) == ORDERS["avro"]
    assert lines[3]["value_branches"] == {"/payment": "shop.Invoice"}
    assert lines[4]["value_message"] == "shop.Refund.Amount"
    status, _, warnings = run("produce", "copy", "--json", lines=printed.splitlines())
    assert status == 0
    assert re.fullmatch(r"Line 9: .* schema id 99\. No schema .* stored unchanged\.\n", warnings)
    assert contents(served, "copy") == contents(served, "mixed")


@pytest.mark.parametrize("options", [(), ("--decode",)])
def test_an_export_gets_the_ids_of_another_registry(served, run, tmp_path, options):
    topic = f"moved{len(options)}"
    served.produce(topic, [{"value": ORDERS["avro"]}], value_subject="avro-value")
    printed = run("consume", topic, "--from-beginning", "--until-end", "--json", *options)[1]
    (tmp_path / "export").write_text(printed, "utf-8")
    lines = [KEY_SCHEMA, SCHEMA_LINES[0], SCHEMA_LINES[1] | {"subject": "t-value"}]
    with testing.broker(seed=write_seed(tmp_path, lines), registry=True) as other:
        where = f"--bootstrap={other.bootstrap}", f"--registry-url={other.registry_url}"
        assert main(["produce", "t", "--json", f"--file={tmp_path}/export", *where]) == 0
        other.produce("t", [json.loads(printed)])
        found = [(each.value[4], each.decoded_value) for each in other.records("t", decode=True)]
    assert found == [(3, ORDERS["avro"])] * 2


def test_exported_schema_ids_that_no_registry_can_check_are_kept_only_on_request(
    served, run, monkeypatch
):
    lines = [json.dumps({"offset": 0, "value": "\0\0\0\0\7\2k"})] * 2
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        monkeypatch.setenv(REGISTRY_URL_VARIABLE, f"http://127.0.0.1:{deaf.getsockname()[1]}")
        status, _, error = run("produce", "blind", "--json", lines=lines)
    assert (status, "add --keep-schema-ids" in error) == (1, True)
    monkeypatch.delenv(REGISTRY_URL_VARIABLE)
    status, _, error = run("produce", "blind", "--json", lines=lines)
    assert (status, "Line 1 was exported with the schema id 7" in error) == (1, True)
    marked = [json.dumps(json.loads(each) | {"keep_schema_ids": True}) for each in lines]
    assert run("produce", "blind", "--json", lines=marked)[0] == 0
    assert run("produce", "blind", "--json", "--keep-schema-ids", lines=lines) == (0, "", "")
    assert [each.value for each in served.records("blind")] == [b"\0\0\0\0\7\2k"] * 4


@pytest.mark.parametrize("payload", [b"\2k", b"\4ab", b"\x14" + b"k" * 10])
def test_an_exported_id_is_refused_if_the_registry_refuses_the_login(run, monkeypatch, payload):
    def refuse(self, *_):
        raise self._unreachable("it needs the right USER:PASSWORD")

    monkeypatch.setattr(Decoder, "request", refuse)
    lines = [json.dumps({"offset": 0, "value": bytes_json(b"\0\0\0\0\x63" + payload)})]
    status, _, error = run("produce", "foreign", "--json", lines=lines)
    assert (status, "USER:PASSWORD" in error, "--keep-schema-ids" in error) == (1, True, True)


def test_an_exported_id_that_the_registry_lacks_is_kept_only_on_request(served, run):
    lines = [json.dumps({"offset": 0, "value": "\0\0\0\0\x63\2k"})]
    status, _, error = run("produce", "foreign", "--json", lines=lines)
    assert (status, "schema id 99" in error, "add --keep-schema-ids" in error) == (1, True, True)
    assert served.records("foreign") == []
    assert run("produce", "foreign", "--json", "--keep-schema-ids", lines=lines) == (0, "", "")


def test_a_broken_record_among_fitting_ones_is_stored_with_a_warning(served, run):
    schema_id = Http(served.registry_url).register("broken-value", record("Count", n="int"))
    values = [b"\0\0\0\0\x63\x0e", b"\0\0\0\0\x63broken"]
    lines = [json.dumps({"offset": 0, "value": bytes_json(each)}) for each in values]
    status, _, error = run("produce", "broken", "--json", lines=lines)
    assert (status, "stored unchanged" in error) == (0, True)
    stored = [each.value for each in served.records("broken")]
    assert stored == [b"\0" + schema_id.to_bytes(4) + b"\x0e", values[1]]


def test_a_copy_within_a_cluster_keeps_its_schema_ids_without_a_registry(served, run, monkeypatch):
    monkeypatch.delenv(REGISTRY_URL_VARIABLE)
    served.produce("original", [{"value": ORDERS["avro"]}] * 2, value_subject="avro-value")
    lines = run("consume", "original", "--until-end", "--json")[1].splitlines()
    for change in (
        {"value": "\0\0\0\0\1\2k"},
        {"headers": [["__value_schema_id", "\0\0\0\0\7"]]},
        {"key": "\0\0\0\0\7\2k"},
        {"offset": 2},
        {"offset": 99},
        {"offset": 2**70},
        {"partition": 9},
        {"topic": "elsewhere"},
        {"topic": ["original"]},
    ):
        foreign = [json.dumps(json.loads(lines[0]) | change)]
        status, _, error = run("produce", "same", "--json", "--repartition", lines=foreign)
        assert (status, "--keep-schema-ids" in error) == (1, True), change
    assert run("produce", "same", "--json", lines=lines) == (0, "", "")
    assert contents(served, "same") == contents(served, "original")


def test_exported_bytes_that_are_refused_are_not_copied_unchecked(served, run):
    registry = Http(served.registry_url)
    registry.register("doubtful-value", record("Order", id="int"))
    other_id = registry.register("doubtful-prices", record("Price", cents="int"))
    value = bytes_json(b"\0" + other_id.to_bytes(4) + b"\x0e")
    lines = [json.dumps({"offset": 0, "value": value})]
    status, _, error = run("produce", "doubtful", "--json", lines=lines)
    assert status == 1
    assert "add --value-subject doubtful-value" in error
    assert served.records("doubtful") == []


@pytest.mark.parametrize("size", [8, 12])
def test_binary_values_that_begin_like_ids_are_copied_without_a_request_for_each(
    served, run, monkeypatch, size
):
    paths, request = [], Decoder.request

    def counted(self, method, path, *more):
        paths.append(path)
        return request(self, method, path, *more)

    monkeypatch.setattr(Decoder, "request", counted)
    values = [(1000 + each).to_bytes(5).ljust(size, b"x") for each in range(30)]
    lines = [json.dumps({"offset": 0, "value": bytes_json(each)}) for each in values]
    status, _, warnings = run("produce", f"binary{size}", "--json", lines=lines)
    assert (status, warnings) == (0, "")
    assert not any(path.startswith("/schemas/") for path in paths)
    assert [each.value for each in served.records(f"binary{size}")] == values


def test_json_for_a_topic_without_a_subject_is_stored_as_json(served, run):
    assert run("produce", "free", "--json", lines=['{"value": {"a": 0.10}}']) == (0, "", "")
    served.produce("free", [{"value": [1, "é"]}])
    with pytest.raises(InvalidArgument, match="no such subject"):
        served.produce("free", [("key", "value")])
    assert [each.value for each in served.records("free")] == [b'{"a":0.10}', '[1,"é"]'.encode()]


def test_lines_are_json_for_the_subjects_of_the_options(served, run):
    options = "--key-separator=|", "--key-subject=key", "--null=NULL", "--encode"
    assert run("produce", "avro", *options, lines=[f"k|{ORDER}", "", "7|NULL"])[0] == 0
    found = [(each.decoded_key, each.decoded_value) for each in served.records("avro", decode=True)]
    assert found == [("k", ORDERS["avro"]), ("7", None)]

    options = "--value-subject=proto-value", "--value-version=1", "--value-message=Order.Line"
    assert run("produce", "lines", *options, lines=['{"text": "a"}'])[0] == 0
    assert served.records("lines")[0].value == b"\0\0\0\0\4" + b"\4\0\0" + b"\x0a\1a"

    assert run("produce", "json", f"--registry-url={served.registry_url}", lines=["{}"])[0] == 0
    assert served.records("json")[0].value == b"\0\0\0\0\6{}"


def test_nothing_is_sent_if_a_late_line_does_not_fit(served, run, monkeypatch):
    monkeypatch.setattr("kbroker.cli.shared.streams.line_input.READ_BYTES", 100)
    monkeypatch.setattr("kbroker.cli.shared.records.held.HELD_IN_MEMORY_BYTES", 100)
    produce = "produce", "late", "--value-subject=avro-value"
    status, _, error = run(*produce, lines=[*[ORDER] * 20, WRONG])
    assert (status, served.records("late")) == (1, [])
    assert "Line 21: the value does not fit subject 'avro-value': the field price must" in error
    assert error.endswith(" Nothing was sent.\n")

    assert "2 records were stored" in run(*produce, "--stream", lines=[ORDER, ORDER, WRONG])[2]
    assert run(*produce, lines=[ORDER] * 20)[0] == 0
    assert len(served.records("late")) == 22


def test_nothing_is_sent_if_a_line_of_a_short_input_does_not_fit(served, run):
    status, _, error = run("produce", "short", "--value-subject=avro-value", lines=[ORDER, WRONG])
    assert (status, served.records("short")) == (1, [])
    assert error.endswith(" Nothing was sent.\n")


def test_a_line_with_its_own_subject_does_not_get_the_message_of_the_options(served, run):
    options = "--json", "--value-subject=proto-value", "--value-message=Order.Line"
    lines = ['{"value": {"text": "a"}}', '{"value": "tea", "value_subject": "key"}']
    assert run("produce", "own", *options, lines=lines)[0] == 0
    found = [each.decoded_value for each in served.records("own", decode=True)]
    assert found == [{"text": "a"}, "tea"]


def test_a_value_in_place_of_a_record_is_told_where_it_belongs(served):
    with pytest.raises(InvalidArgument, match=r'A value goes into \{"value": \.\.\.\}'):
        served.produce("bare", [ORDERS["avro"]], value_subject="avro-value")


def test_a_missing_subject_and_a_missing_registry_are_reported(run):
    produce = "produce", "none", "--value-subject=avro-valeu"
    assert "no such subject. Did you mean avro-value?" in run(*produce, lines=["{}"])[2]
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        url = f"--registry-url=http://127.0.0.1:{deaf.getsockname()[1]}"
        assert "Cannot use the registry" in run(*produce, url, lines=["{}"])[2]


@pytest.mark.slow
def test_a_pipe_that_stays_open_is_told_that_its_records_wait(served):
    command = [*KBROKER, "produce", "open", "--value-subject=key"]
    command += [f"--bootstrap={served.bootstrap}", f"--registry-url={served.registry_url}"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        process.stdin.write(b"tea\n")
        process.stdin.flush()
        assert b"--stream sends them at once" in process.stderr.readline()
        assert served.records("open") == []
    assert [each.decoded_value for each in served.records("open", decode=True)] == ["tea"]


@pytest.mark.slow
def test_both_consoles_produce_a_value_for_a_subject(tmp_path):
    def call(url, name, **fields):
        token, body = url.partition("#token=")[2], json.dumps({"topic": "t", **fields})
        return json.loads(fetch(url, f"/api/{name}", body, Authorization=f"Bearer {token}")[1])

    seed = write_seed(tmp_path, [*SCHEMA_LINES, {"topic": "t"}])
    serve = "serve", "--listen=127.0.0.1:0", "--registry=0", "--console=0", f"--seed={seed}"
    with started(*serve) as found:
        options = f"--bootstrap={found['KAFKA_BOOTSTRAP_SERVERS']}"
        registry = f"--registry-url={found['SCHEMA_REGISTRY_URL']}"
        with started("console", options, registry, ready="url") as console:
            for url in (found["KBROKER_CONSOLE_URL"], console["url"]):
                refusal, _ = (
                    call(url, "records.produce", record=["k", each], value_subject="avro-value")
                    for each in (WRONG, ORDER)
                )
                assert "the field price must be a decimal" in refusal["message"]
            rows = call(console["url"], "records")["rows"]
    assert [json.loads(each["value"]["decoded"]) for each in rows] == [ORDERS["avro"]] * 2


def test_records_before_the_first_with_a_schema_wait_too_in_a_short_input(served, run):
    lines = ['{"value": "plain"}', '{"value": "x", "value_version": 0}']
    status, _, error = run("produce", "early", "--json", lines=lines)
    assert (status, served.records("early")) == (1, [])
    assert error.endswith(" Nothing was sent.\n")


def test_the_key_of_the_options_replaces_a_lines_key_and_its_schema(served, run):
    line = json.dumps({"key": "a", "key_subject": "key", "value": "v", "value_subject": "key"})
    assert run("produce", "keyed", "--json", "--key=k", "--header=h=1", lines=[line])[0] == 0
    assert contents(served, "keyed")[0][:3] == (b"k", b"\0\0\0\0\7\2v", [("h", b"1")])


def test_json_lines_with_a_registry_url_encode_all_but_raw_records(served, run):
    lines = ['{"value": "{ }", "raw": true}', '{"value": {"id": 1}}']
    url = f"--registry-url={served.registry_url}"
    schema_id = Http(served.registry_url).register("some-value", "{}", "JSON")
    assert run("produce", "some", "--json", url, lines=lines)[0] == 0
    found = [each.value for each in served.records("some")]
    assert found == [b"{ }", b"\0" + schema_id.to_bytes(4) + b'{"id":1}']


def test_lines_of_javas_console_consumer_need_the_option_that_the_error_names(served, run):
    schema = record(a=PRICE, b=["null", PRICE])
    Http(served.registry_url).register("java-value", json.dumps(schema))
    lines = ['{"a":"2","b":null}', '{"a":"\\u0004Ò","b":{"bytes":"2"}}']
    status, _, error = run("produce", "java", "--encode", lines=lines)
    assert (status, served.records("java")) == (1, [])
    assert "--decimals bytes" in error
    assert run("produce", "java", "--decimals=bytes", "--key=k", lines=lines)[0] == 0
    served.produce("java", [{"key": "k", "value": {"a": "2", "b": None}, "decimals": "bytes"}])
    found = [(each.key, each.decoded_value) for each in served.records("java", decode=True)]
    half = b"k", {"a": "0.50", "b": None}
    assert found == [half, (b"k", {"a": "12.34", "b": "0.50"}), half]


def test_a_full_disk_is_reported_and_nothing_is_sent(served, run, monkeypatch):
    monkeypatch.setattr("kbroker.cli.shared.streams.line_input.Source.size_bytes", None)  # a pipe

    def write(*_):
        raise OSError(errno.ENOSPC, "No space")

    monkeypatch.setattr("tempfile.SpooledTemporaryFile.write", write)
    status, _, error = run("produce", "full", "--value-subject=key", lines=["tea"])
    assert (status, served.records("full")) == (1, [])
    assert "temporary file: No space. Use --stream." in error


def register_with_rule(served, topic, rule, tags=("PII",), phase="domainRules", **rule_set):
    field = {"name": "ssn", "type": "string", "confluent:tags": tags}
    schema = json.dumps({"type": "record", "name": "Person", "fields": [field]})
    rules = {phase: [{"name": "hide", "type": "ENCRYPT", "tags": ["PII"]} | rule], **rule_set}
    Http(served.registry_url).register(f"{topic}-value", schema, ruleSet=rules)
    served.create_topics([topic])


@pytest.mark.parametrize(
    ("topic", "rule", "more", "is_refused"),
    [
        ("field", {}, {}, True),
        ("payload", {"type": "ENCRYPT_PAYLOAD"}, {"phase": "encodingRules", "tags": []}, True),
        ("all-fields", {"type": "CEL_FIELD", "mode": "WRITE", "tags": []}, {"tags": []}, True),
        ("untagged", {}, {"tags": []}, False),
        ("disabled", {"disabled": True}, {}, False),
        ("reading", {"mode": "READ"}, {}, False),
        ("condition", {"kind": "CONDITION", "type": "CEL"}, {}, False),
        ("gateway", {}, {"enableAt": "GATEWAY"}, False),
    ],
)
def test_json_is_refused_if_a_rule_would_change_it(served, run, topic, rule, more, is_refused):
    register_with_rule(served, topic, rule, **more)
    status, _, error = run("produce", topic, "--encode", lines=['{"ssn": "123"}'])
    assert (status, len(served.records(topic))) == ((1, 0) if is_refused else (0, 1))
    assert ("rule 'hide'" in error and "--skip-rules" in error) == is_refused


def test_rules_are_skipped_on_request_and_for_a_copy_that_has_been_through_them(served, run):
    register_with_rule(served, "people", {})
    with pytest.raises(InvalidArgument, match="rule 'hide'"):
        served.produce("people", [{"value": {"ssn": "1"}}])
    served.produce("people", [{"value": {"ssn": "1"}, "skip_rules": True}])
    assert run("produce", "people", "--skip-rules", lines=['{"ssn": "2"}']) == (0, "", "")
    lines = run("consume", "people", "--until-end", "--decode", "--json")[1].splitlines()
    assert run("produce", "people-copy", "--json", lines=lines)[0] == 0
    assert contents(served, "people-copy") == contents(served, "people")
    assert len(lines) == 2


def test_a_copy_from_a_schema_without_rules_is_refused_by_the_same_one_with_rules(served, run):
    register_with_rule(served, "clear", {"disabled": True})
    register_with_rule(served, "hidden", {})
    served.produce("clear", [{"value": {"ssn": "1"}}])
    line = run("consume", "clear", "--until-end", "--decode", "--json")[1].strip()
    hidden_id = Http(served.registry_url)("GET /subjects/hidden-value/versions/1")["id"]
    line = json.dumps(json.loads(line) | {"value_schema_id": hidden_id})
    status, _, error = run("produce", "hidden", "--json", "--keep-schema-ids", lines=[line])
    assert (status, "rule 'hide'" in error) == (1, True)
