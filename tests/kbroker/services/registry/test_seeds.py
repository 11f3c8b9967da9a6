"""Seed files that register schemas and give records as JSON, and the operations on such records."""

import json
import re
import subprocess
import sys
from contextlib import contextmanager
from datetime import UTC, datetime
from decimal import Decimal

import pytest

from kbroker import testing
from kbroker.common.inputs import UserError
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.harness.control.entries import Gap
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.seed import read_seed, records_of, seed_files
from kbroker.services.registry import encode_seed
from tests.kbroker.services.registry import shop
from tests.kbroker.services.registry.clients import Http, record
from tests.kbroker.services.registry.shop import ORDERS, SCHEMA_LINES, write_seed
from tests.kbroker.services.web.serving import started

NUMBER = {"subject": "t-value", "type": "AVRO", "schema": record(a="int")}


def encoded(tmp_path, *lines):
    seed = read_seed(write_seed(tmp_path, lines), encode_seed)
    return [(each.key, each.value) for each in seed.records["t"]]


def decoded(kafka, topic):
    return [each.decoded_value for each in kafka.records(topic, decode=True)]


@pytest.fixture(scope="module")
def seeded(tmp_path_factory):
    with testing.broker(seed=write_seed(tmp_path_factory.mktemp("shop")), registry=True) as kafka:
        yield kafka


def test_a_record_uses_the_last_version_above_it_unless_it_names_another(tmp_path):
    line = {"topic": "t", "value": {"a": 1}}
    second = NUMBER | {"schema": record(a="int", b=("int", 2))}
    found = encoded(tmp_path, line, NUMBER, line, second, line, line | {"value_version": 1})
    first = b"\0\0\0\0\1\2"
    assert [value for _, value in found] == [first, first, b"\0\0\0\0\2\2\4", first]


def test_a_topic_line_gives_the_subjects_of_its_records(tmp_path):
    lines = [
        {"subject": "name", "type": "avro", "schema": '"string"'},
        NUMBER | {"subject": "number"},
        {"topic": "t", "key": "12", "value": '{"a": 1}', "value_schema_id": 4711},
        {"topic": "t", "key": '"k"', "value": None},
        {"topic": "t", "key_subject": "name", "value_subject": "number"},
    ]
    expected = [(b"\0\0\0\0\1\x0412", b"\0\0\0\0\2\2"), (b"\0\0\0\0\1\2k", None)]
    assert encoded(tmp_path, *lines) == expected


def test_a_decimal_in_a_seed_keeps_all_its_digits(tmp_path):
    schema = NUMBER | {"schema": record(a=shop.PRICE)}
    ((_, value),) = encoded(tmp_path, schema, '{"topic":"t","value":{"a":12345678901234567890.01}}')
    assert int.from_bytes(value[6:]) == 1234567890123456789001


def test_an_incompatible_version_needs_another_level(tmp_path):
    second, line = NUMBER | {"schema": '"string"'}, {"topic": "t", "value": "x", "value_version": 2}
    with pytest.raises(UserError, match="line 2: Schema being registered is incompatible"):
        encoded(tmp_path, NUMBER, second, line)
    found = encoded(tmp_path, NUMBER, second | {"compatibility": "NONE"}, line)
    assert found == [(None, b"\0\0\0\0\2\2x")]


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ({"topic": "t", "value": {"a": "x"}}, ": the value does not fit subject 't-value': the fi"),
        ({"topic": "T", "value": {}}, "there is no subject 'T-value', but there is 't-value'"),
        ({"topic": "u", "value": 1}, ": the value cannot be encoded with subject 'u-value': the"),
        ({"topic": "t", "key": 1, "value": None}, ": the key cannot be encoded with subject 't-k"),
        ({"topic": "t", "value": {}, "value_version": 2}, "Version 2 not found"),
        ({"topic": "t", "value": {}, "value_version": "1"}, "value_version must be a whole"),
        ({"topic": "t", "value": {}, "value_schema_id": 9}, "Schema 9 not found"),
        ({"topic": "t", "value": {}, "value_message": "M"}, "only Protobuf has messages"),
        ({"topic": "t", "value": {}, "value_branches": [1]}, "value_branches must be an object"),
        ({"topic": "t", "value": "{", "value_subject": "t-value"}, "it is not JSON"),
        ({"topic": "t", "transaction": "abort", "records": [{"value": {}}]}, ": record 1: the v"),
        ({"topic": "_schemas", "value": "x"}, None),
        ({"subject": "s"}, 'must have either a "file" or a "schema"'),
        ({"subject": "s", "schema": "{}"}, 'needs a "type"'),
        ({"subject": "s", "file": 1}, "file must be a string"),
        ({"subject": "s", "fiel": "x"}, "Did you mean file?"),
        ({"subject": "s", "file": "none.avsc"}, "none.avsc: No such file"),
        ({"subject": "s", "file": "schemas/order.avsc"}, "order.avsc: Invalid schema: the type"),
        (NUMBER | {"schema": " "}, "the schema is empty"),
        (NUMBER | {"subject": "s", "type": "JSON"}, 'If it is Avro, add "type": "AVRO"'),
        (SCHEMA_LINES[1], "no line above it registers 'avro-item'"),
        (SCHEMA_LINES[1] | {"references": ["item"]}, "each reference must have"),
        *(
            (NUMBER | {"references": [{"name": "n", "subject": "t-value", **more}]}, "each refer")
            for more in ({"version": "1"}, {"version": True}, {"versoin": 1})
        ),
        (NUMBER | {"references": {}}, "references must be a list"),
        (NUMBER | {"file": "a.avsc"}, 'must have either a "file" or a "schema"'),
        *((NUMBER | {n: 1}, f"{n} must be a string") for n in ("subject", "type", "compatibility")),
        ({"subject": "s", "file": "a\0.avsc"}, "file is not a valid path"),
        (NUMBER | {"topic": "t"}, "subject"),
        (NUMBER | {"compatibility": "SOME"}, "backward"),
    ],
)
def test_a_wrong_line_is_refused_with_its_number(tmp_path, line, message):
    expected = f"line 2.*{re.escape(message)}" if message else "both schemas and records"
    with pytest.raises(UserError, match=expected):
        encoded(tmp_path, NUMBER, line)


def test_schemas_need_the_registry_and_subjects_need_schemas(tmp_path):
    with pytest.raises(UserError, match=r"line 1 registers a schema\. Start the schema registry"):
        read_seed(write_seed(tmp_path, [NUMBER]))
    with pytest.raises(UserError, match="line 1 names a schema, but no line"):
        encoded(tmp_path, {"topic": "t", "value": "1", "value_subject": "s"})


@pytest.mark.parametrize("schemas", [[], [NUMBER | {"subject": "other-value"}]])
def test_json_for_a_topic_without_a_subject_is_stored_as_json(tmp_path, schemas):
    record = '{"key": [1], "value": {"a": 12345678901234567890.10}}'
    lines = f'{{"topic": "t", {record[1:]}', f'{{"topic": "t", "batch": [{record}]}}'
    seed = read_seed(write_seed(tmp_path, [*schemas, *lines]), encode_seed)
    found = [(each.key, each.value) for each in records_of(seed.records["t"])]
    assert found == [(b"[1]", b'{"a":12345678901234567890.10}')] * 2


@pytest.mark.parametrize(
    ("encoding", "newline"), [("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("utf-8", "\r")]
)
def test_files_mean_the_same_however_they_were_saved(tmp_path, encoding, newline):
    plain = read_seed(write_seed(tmp_path), encode_seed)
    windows = [each | {"file": each["file"].replace("/", "\\")} for each in SCHEMA_LINES]
    path = write_seed(tmp_path, windows + shop.RECORD_LINES, encoding=encoding, newline=newline)
    saved = read_seed(path, encode_seed)
    assert [each.text for each in saved.schemas] == [each.text for each in plain.schemas]
    assert saved.records == plain.records


@pytest.mark.parametrize("indent", [None, 2])
def test_an_array_means_the_same_as_lines(tmp_path, indent):
    newer = NUMBER | {"schema": record(a="long")}
    lines = [*SCHEMA_LINES, NUMBER, newer, {"topic": "t", "value": {"a": 1 << 40}}]
    path = write_seed(tmp_path, lines)
    records, files = read_seed(path, encode_seed).records, seed_files(path)
    write_seed(tmp_path, [json.dumps(lines, indent=indent)])
    assert (read_seed(path, encode_seed).records, seed_files(path)) == (records, files)


def test_a_record_can_override_the_form_of_decimals_of_its_topic(tmp_path):
    lines = NUMBER | {"schema": record(a=shop.PRICE)}, {"topic": "t", "decimals": "bytes"}
    line = {"topic": "t", "value": {"a": "1"}}
    found = encoded(tmp_path, *lines, line, line | {"decimals": "text"})
    assert [value[-1] for _, value in found] == [ord("1"), 100]
    with pytest.raises(UserError, match='line 3: decimals must be "text" or "bytes"'):
        encoded(tmp_path, *lines, line | {"decimals": "java"})


def test_the_files_of_a_seed_are_listed_even_if_it_is_wrong(tmp_path):
    path = write_seed(tmp_path, [*SCHEMA_LINES, '"file'])
    assert seed_files(path) == [path, *(str(tmp_path / "schemas" / each) for each in shop.FILES)]
    assert seed_files(f"{path}.none") == [f"{path}.none"]


def test_a_seed_is_decoded_to_its_json_also_after_a_reset(seeded):
    api = Http(seeded.registry_url)
    for _ in range(2):
        seeded.reset()
        assert {topic: decoded(seeded, topic) for topic in ORDERS} == {
            topic: [order] for topic, order in ORDERS.items()
        }
        assert api.register("more", '"int"') == len(SCHEMA_LINES) + 1


def test_produce_takes_dicts_text_and_python_types_also_in_transactions(seeded):
    typed = {
        "at": datetime(2024, 5, 31, 13, 45, 0, 123000, UTC),
        "price": Decimal("-12.5"),
        "tag": b"\0\xff",
        "items": tuple(shop.ITEMS),
    }
    order = ORDERS["avro"]
    records = [{"value": order | typed}, json.dumps(order), None]
    entries = [*records, {"gap": 1}, {"transaction": "commit", "records": records}]
    seeded.produce("typed", entries, value_subject="avro-value")
    assert decoded(seeded, "typed") == [order, order, None] * 2


def test_produce_writes_nothing_if_one_record_does_not_fit(seeded):
    wrong = ORDERS["avro"] | {"items": [{"name": "a"}, {"name": 5}]}
    plain = {"value": "plain", "raw": True}
    with pytest.raises(InvalidArgument) as raised:
        seeded.produce("avro", [plain, {"value": ORDERS["avro"]}, {"value": wrong}])
    assert str(raised.value) == (
        "Record 3: the value does not fit subject 'avro-value': "
        "the field items[1].name must be a string, not 5. "
        'To store it without a schema, give the record "raw": true.'
    )
    assert len(seeded.records("avro")) == 1
    with pytest.raises(InvalidArgument, match=r"Record 1: .* Did you mean avro-value\?"):
        seeded.produce("avro", ["{}"], value_subject="avro-values")


def test_records_tells_why_a_value_was_not_decoded(seeded):
    seeded.produce("odd", [{"key": b"\0\0\0\0\1\2k", "value": b"\0\0\0\0\x63"}, "plain"])
    unknown, plain = seeded.records("odd", decode=True)
    assert (unknown.decoded_key, unknown.decoded_value) == ({"name": "k"}, None)
    assert unknown.decode_error.startswith("The value: Cannot decode with schema 99")
    assert (plain.value, plain.decoded_value, plain.decode_error) == (b"plain", None, None)
    assert seeded.records("odd")[0].decoded_key is None


def test_records_gives_numbers_beyond_64_bits_as_text(seeded):
    texts = [f'{{"id": {2**63}, "price": 1e999}}', f'{{"id": {2**63 - 1}}}']
    texts += [f'{{"id": {-(2**63) - 1}}}', f'{{"id": {-(2**63)}, "price": 1e308}}']
    seeded.produce("large", texts, value_subject="json-value")
    assert decoded(seeded, "large") == [
        {"id": str(2**63), "price": "1E+999"},
        {"id": 2**63 - 1},
        {"id": str(-(2**63) - 1)},
        {"id": -(2**63), "price": 1e308},
    ]


def test_operations_with_schemas_need_the_registry(kafka):
    with pytest.raises(InvalidArgument, match=r"Record 1 names a schema\. Start the schema reg"):
        kafka.produce("t", ["1"], value_subject="s")
    with pytest.raises(InvalidArgument, match=r"decode needs schemas\. Start the schema registry"):
        kafka.records("t", decode=True)


@pytest.mark.slow
def test_a_changed_seed_uses_the_ids_of_a_registry_that_has_data(tmp_path):
    serve = "serve", "--listen=127.0.0.1:0", f"--data={tmp_path}/data", "--registry=0"
    with started(*serve, f"--seed={write_seed(tmp_path, [NUMBER])}") as found:
        assert Http(found["SCHEMA_REGISTRY_URL"]).register("other", '"int"') == 2
    lines = [SCHEMA_LINES[0], NUMBER, {"topic": "t", "key": {"name": "k"}, "value": {"a": 1}}]
    seed = write_seed(tmp_path, [*lines, {"topic": "t", "key_subject": "avro-item"}])
    with started(*serve, f"--seed={seed}") as found:
        command = [sys.executable, "-m", "kbroker", "consume", "t", "--from-beginning", "--max=1"]
        command += ["--json", f"--bootstrap={found['KAFKA_BOOTSTRAP_SERVERS']}"]
        command += [f"--registry-url={found['SCHEMA_REGISTRY_URL']}"]
        line = json.loads(subprocess.check_output(command, timeout=TIMEOUT_S))
    assert (line["key_schema_id"], line["key"]) == (3, '{"name":"k"}')
    assert (line["value_schema_id"], line["value"]) == (1, '{"a":1}')


TWO_VERSIONS = [
    NUMBER | {"compatibility": "FULL"},
    NUMBER | {"schema": record(a="int", b=("int", 2))},
    {"topic": "t", "value": {"a": 1}},
]


@contextmanager
def restarted(tmp_path, lines):
    """Start a broker on the data of the last one, and yield it with a client of its registry."""
    options = {"seed": write_seed(tmp_path, lines), "settings": {"log.dirs": tmp_path / "data"}}
    with testing.broker(registry=True, in_process=True, **options) as kafka:
        yield kafka, Http(kafka.registry_url)


@pytest.mark.parametrize(
    ("deleted", "versions"),
    [(["/versions/2"], [1]), (["/versions/2", "/versions/2?permanent=true"], [1]), ([""], 40401)],
)
def test_a_restart_with_the_seed_leaves_deletions_and_settings(tmp_path, caplog, deleted, versions):
    with restarted(tmp_path, TWO_VERSIONS) as (kafka, api):
        for each in deleted:
            api(f"DELETE /subjects/t-value{each}")
        api("PUT /config/t-value", compatibility="NONE")
        api("PUT /mode", mode="READONLY")
        kafka.compact("_schemas")
    with restarted(tmp_path, TWO_VERSIONS) as (_, api):
        assert api("GET /subjects/t-value/versions") == versions
        assert api("GET /config/t-value") == {"compatibilityLevel": "NONE"}
    assert "differ from the seed, and were left as they are: t-value." in caplog.text


def test_a_seed_leaves_a_subject_that_it_has_no_note_of_as_it_is(tmp_path):
    with restarted(tmp_path, []) as (_, api):  # the state that releases up to 0.23.0 leave
        for each in TWO_VERSIONS[:2]:
            api.register("t-value", each["schema"])
        api("DELETE /subjects/t-value/versions/2")
        api("PUT /config/t-value", compatibility="NONE")
    with restarted(tmp_path, TWO_VERSIONS) as (kafka, api):
        assert api("GET /subjects/t-value/versions") == [1]
        assert api("GET /config/t-value") == {"compatibilityLevel": "NONE"}
        assert decoded(kafka, "t") == [{"a": 1, "b": 2}]


def test_a_restart_applies_only_what_was_edited_in_the_seed(tmp_path, caplog):
    with restarted(tmp_path, TWO_VERSIONS[:1]) as (_, api):
        api("PUT /config/t-value", compatibility="NONE")
    edited = TWO_VERSIONS[0] | {"schema": '"string"'}
    with restarted(tmp_path, [edited]) as (_, api):
        assert api("GET /subjects/t-value/versions") == [1, 2]
        assert api("GET /config/t-value") == {"compatibilityLevel": "NONE"}
    caplog.clear()
    with restarted(tmp_path, [edited | {"compatibility": "forward"}]) as (_, api):
        assert api("GET /subjects/t-value/versions") == [1, 2]
        assert api("GET /config/t-value") == {"compatibilityLevel": "FORWARD"}
    assert "differ from the seed" not in caplog.text


def test_new_records_are_refused_if_their_version_was_deleted_permanently(tmp_path):
    with restarted(tmp_path, TWO_VERSIONS[:2]) as (_, api):
        api("DELETE /subjects/t-value/versions/2")
        api("DELETE /subjects/t-value/versions/2?permanent=true")
        api.register("t-value", record(a="int", c=("int", 3)))  # it gets the number 2 again
    with (
        pytest.raises(testing.BrokerFailed, match=r"line 3.* version 2 .* deleted permanently"),
        restarted(tmp_path, TWO_VERSIONS),
    ):
        pass


@pytest.mark.full
def test_a_cluster_plants_schemas_at_its_start_and_after_a_reset(tmp_path):
    with testing.cluster(3, seed=write_seed(tmp_path), registry=True) as cluster:
        assert decoded(cluster, "proto") == [ORDERS["proto"]]
        cluster.reset()
        assert decoded(cluster, "avro") == [ORDERS["avro"]]


WITHOUT_REGISTRY = """
import sys
from kbroker import testing
from kbroker.cli import main

with testing.broker(seed=sys.argv[1], check=True, in_process=True) as kafka:
    kafka.produce("t", ["a"])
    main(["produce", "t", "--json", "--file", sys.argv[1], "--bootstrap", kafka.bootstrap])
    assert len(kafka.records("t")) == 3
libraries = ("avro", "jsonschema", "google.protobuf", "starlette", "kbroker.services.registry.")
print([each for each in sys.modules if each.startswith(libraries)])
"""


@pytest.mark.slow
def test_without_the_registry_nothing_of_it_is_imported(tmp_path):
    seed = write_seed(tmp_path, [{"topic": "t", "value": "v"}])
    command = [sys.executable, "-c", WITHOUT_REGISTRY, seed]
    assert subprocess.check_output(command, timeout=TIMEOUT_S) == b"[]\n"


@pytest.mark.parametrize(("more", "content"), [({}, b"\2\4"), ({"version": 1}, b"\2")])
def test_a_reference_is_to_the_last_version_above_it_unless_it_names_one(tmp_path, more, content):
    first = NUMBER | {"subject": "item", "schema": record("I", a="int")}
    second = first | {"schema": record("I", a="int", b=("int", 2))}
    references = [{"name": "I", "subject": "item", **more}]
    outer = NUMBER | {"schema": record(i="I"), "references": references}
    found = encoded(tmp_path, first, second, outer, {"topic": "t", "value": {"i": {"a": 1}}})
    assert found == [(None, b"\0\0\0\0\3" + content)]


def test_the_type_of_a_file_is_that_of_its_line_or_else_of_its_suffix(tmp_path):
    (tmp_path / "a.AVSC").write_text('"int"')
    (tmp_path / "b.json").write_text('"long"')
    lines = [{"subject": "a", "file": "a.AVSC"}, {"subject": "b", "file": "b.json", "type": "AVRO"}]
    seed = read_seed(write_seed(tmp_path, lines), encode_seed)
    assert [each.type for each in seed.schemas] == ["AVRO", "AVRO"]


def test_a_topic_line_gives_the_messages_of_its_records(tmp_path):
    topic = {"topic": "t", "key_subject": "proto-value", "key_message": "Refund"}
    topic |= {"value_subject": "proto-value", "value_message": "Refund.Amount"}
    found = encoded(tmp_path, *SCHEMA_LINES[2:4], topic, {"topic": "t", "key": {}, "value": {}})
    assert found == [(b"\0\0\0\0\2\2\2", b"\0\0\0\0\2\4\2\2")]  # the text has no map entry


def test_gaps_transactions_and_plain_records_keep_their_places_among_encoded_ones(tmp_path):
    records = [{"value": {"a": 1}}, {"value": "plain", "raw": True}]
    lines = [{"gap": 2}, {"transaction": "abort", "records": records}, {"value": {"a": 2}}]
    path = write_seed(tmp_path, [NUMBER, *(each | {"topic": "t"} for each in lines)])
    gap, transaction, last = read_seed(path, encode_seed).records["t"]
    assert gap == Gap(2, 0)
    values = [each.value for each in (*transaction.records, last)]
    assert values == [b"\0\0\0\0\1\2", b"plain", b"\0\0\0\0\1\4"]


def test_a_seed_of_only_schemas_is_planted(tmp_path):
    with testing.broker(seed=write_seed(tmp_path, [NUMBER]), registry=True) as kafka:
        kafka.produce("t", [{"value": {"a": 1}}])
        plain = {"key": '{"a": 2}', "value": "plain", "raw": True}
        kafka.produce("t", [plain], key_subject="t-value")
        found = [(each.key, each.value) for each in kafka.records("t")]
    assert found == [(None, b"\0\0\0\0\1\2"), (b"\0\0\0\0\1\4", b"plain")]


def test_a_schema_that_the_registry_could_not_read_back_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr("kbroker.services.registry.state.compact_json", lambda _: "{")
    with pytest.raises(UserError, match=r"line 1: .* could not be read back"):
        encoded(tmp_path, NUMBER)
