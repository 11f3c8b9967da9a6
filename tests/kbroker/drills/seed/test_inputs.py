import io
import json

import avro.io
import avro.schema
import pytest

from kbroker.common.inputs import UserError
from kbroker.drills.seed.inputs import Input, Template, ordered_keys, portions_of
from kbroker.drills.seed.loading import drill_seed
from kbroker.harness.control.entries import Gap, Transaction
from kbroker.harness.control.seed import Seed
from kbroker.services.registry import encode_seed
from kbroker.storage.record.scanning import scanner
from tests.kbroker.drills.samples import copy_of, given

COUNTS = {"a": 1, "b": 1, "prices": 1}


@pytest.fixture
def template_of(tmp_path):
    def read(*lines, chosen=()):
        (path := tmp_path / "seed").write_text("\n".join(lines))
        return Template(drill_seed(str(path), encode_seed, is_service=True), encode_seed, chosen)

    return read


def line(topic, value="v"):
    return json.dumps({"topic": topic, "value": value})


def test_each_record_gets_a_fresh_id_and_each_copy_a_fresh_round(template_of):
    value = '{"id": {{id}}, "of": "{{round}}", "n": 7}'
    text = json.dumps({"topic": "a", "key": "k{{id}}", "value": value})
    template = template_of(text, text)
    records = [each for _ in range(2) for each in template.copy(COUNTS).records]
    values = [json.loads(each.value) for each in records]
    assert len({each["id"] for each in values} | {int(each["of"]) for each in values}) == 6
    assert [each.key for each in records] == [b"k%d" % each["id"] for each in values]
    assert [template.ids.copies_in(each.value) for each in records] == [{0}, {0}, {1}, {1}]
    assert {each["n"] for each in values} == {7}


@pytest.mark.parametrize("first", ["", '{"subject": "s", "type": "AVRO", "schema": "\\"int\\""}'])
def test_json_without_a_schema_gets_fresh_ids(template_of, first):
    template = template_of(first, '{"topic": "a", "key": [{{round}}], "value": {"id": {{id}}}}')
    for number in range(2):
        (record,) = template.copy(COUNTS).records
        start = template.ids.round_of(number)
        assert (record.key, record.value) == (b"[%d]" % start, b'{"id":%d}' % (start + 1))


def test_an_id_is_filled_into_headers_and_transactions(template_of):
    inner = '{"value": "{{id}}", "headers": {"of": "{{id}}"}}'
    template = template_of(f'{{"topic": "a", "transaction": "commit", "records": [{inner}]}}')
    (record,) = template.copy(COUNTS).records
    assert (template.ids.copies_in(record.value), record.headers[0][1]) == ({0}, record.value)


def test_a_bare_number_in_a_value_with_a_schema_is_encoded_for_each_copy(template_of):
    schema = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}
    template = template_of(
        json.dumps({"subject": "a-value", "type": "AVRO", "schema": json.dumps(schema)}),
        '{"topic": "a", "value": {"id": {{id}}}}',
    )
    for number in range(2):
        (record,) = template.copy(COUNTS).records
        reader = avro.io.DatumReader(avro.schema.make_avsc_object(schema))
        decoded = reader.read(avro.io.BinaryDecoder(io.BytesIO(record.value[5:])))
        assert decoded == {"id": template.ids.round_of(number) + 1}


def test_without_placeholders_all_copies_are_the_same(template_of):
    template = template_of(line("a"), line("a"))
    assert (template.has_ids, template.copy(COUNTS)) == (False, template.copy(COUNTS))


def test_the_input_is_the_topic_with_the_most_records_and_the_last_of_equals():
    aborted = Transaction(False, [given()] * 5, 0)
    assert Template(Seed([], {"a": [given()] * 2, "b": [given(), aborted]}), None).topics == ["a"]
    assert Template(Seed([], {"a": [given()], "b": [given()]}), None).topics == ["b"]


def test_input_topics_are_interleaved_and_the_other_topics_of_the_seed_are_written_first(
    template_of,
):
    seed = [*[line("prices")] * 9, *[line("a", "{{id}}")] * 4, *[line("b")] * 2]
    template = template_of(*seed, chosen=["b"])
    inputs = template.copy(COUNTS).inputs
    assert "".join(each.topic for each in inputs) == "aabaab"
    assert [each.first for each in inputs] == list(range(template.record_count))
    ((name, table),) = template.tables(COUNTS).items()
    assert name == "prices"
    assert table[-1].timestamp_ms < inputs[0].entry.timestamp_ms


def test_a_compacted_input_is_complete_before_the_other_begins(template_of):
    table = '{"topic": "b", "configs": {"cleanup.policy": "compact,delete"}}'
    keyed = '{"topic": "b", "key": "k", "value": "{{id}}"}'
    template = template_of(table, *[line("a", "{{id}}")] * 2, keyed, keyed)
    assert "".join(each.topic for each in template.copy(COUNTS).inputs) == "bbaa"


def test_an_unknown_input_and_an_id_in_the_name_of_a_topic_are_refused(template_of):
    with pytest.raises(UserError, match=r"--input.*Did you mean prices"):
        template_of(line("prices"), chosen=["price"])
    with pytest.raises(UserError, match="name of a topic"):
        template_of(line("a-{{round}}"))


@pytest.mark.parametrize("records", [{}, {"a": [Gap(3, 0)]}])
def test_a_seed_without_records_is_refused(records):
    with pytest.raises(UserError, match="needs records to work on"):
        Template(Seed([], records), None)


def test_records_get_the_partition_and_timestamp_that_they_lack():
    entries = [
        given(),
        given(None),
        given(None),
        given(None, partition=5, timestamp_ms=5),
        Gap(1, 0),
    ]
    template = Template(Seed([], {"a": [*entries, Transaction(True, [given(None)], 0)]}), None)
    copy = template.copy({"a": 7})
    assert [each.partition for each in copy.records] == [
        scanner.partition_for_key(b"k", 7),
        0,
        1,
        5,
        2,
    ]
    first, *times = (each.timestamp_ms for each in copy.records)
    assert (times, copy.inputs[4].entry) == ([first + 1, first + 2, 5, first + 4], Gap(1, 0))


def keys_in(*places):
    return ordered_keys(Input(topic, given(key, partition=at)) for topic, key, at in places)


def test_keys_are_ordered_if_they_stay_in_one_partition_of_each_topic():
    orders = [("orders", key, at) for key, at in [(b"a", 0), (b"b", 0), (b"b", 1), (None, 0)]]
    assert keys_in(*orders, ("names", b"a", 2)) == {b"a"}


def test_records_without_keys_are_ordered_only_in_a_single_partition():
    assert keys_in(("t", None, 0), ("t", None, 0)) == {None}
    assert not keys_in(("t", None, 0), ("t", None, 1))


@pytest.mark.parametrize(
    ("count", "sizes"),
    [
        (1, [0, 1, 0, 0]),
        (2, [0, 1, 0, 1]),
        (3, [0, 2, 0, 1]),
        (4, [0, 3, 0, 1]),
        (5, [1, 2, 1, 1]),
        (100, [20, 45, 20, 15]),
    ],
)
def test_input_comes_before_during_and_after_the_fault_as_far_as_there_is_any(count, sizes):
    inputs = copy_of(range(count)).inputs
    portions = portions_of(inputs)
    assert list(map(len, portions)) == sizes
    assert [each for portion in portions for each in portion] == inputs


@pytest.mark.parametrize(
    "entries",
    [
        [Gap(1, 0), given(), Gap(2, 0), given(), Transaction(False, [given()], 0)],
        [Transaction(True, [given()] * 9, 0), given()],
        [Transaction(True, [given()] * 10, 0)],
    ],
    ids=["gaps", "a large transaction first", "one transaction"],
)
def test_every_seed_leaves_some_records_to_be_written_during_the_fault(entries):
    inputs = Template(Seed([], {"a": entries}), None).copy(COUNTS).inputs
    portions = portions_of(inputs)
    assert any(each.positions for each in portions.during)
    assert [each for portion in portions for each in portion] == inputs
