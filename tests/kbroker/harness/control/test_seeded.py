"""A start on kept data writes each record of the seed once, or is refused with a cure."""

import json
import random
import re
import time

import pytest
import trio

from kbroker.cli import main
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.operations import planting
from kbroker.testing import BrokerFailed, broker
from tests.kbroker.services.web import serving

from .seeded_brokers import DAY_MS, aged, restart, started, stored, values, write_seed

EDITED = "Topic 't' has other records than the seed"
INCOMPLETE = "Topic 't' has only a part of the seed's records"
NOW_MS = int(time.time() * 1000)


def produce(tmp_path, letters):
    with started(tmp_path) as kafka:
        kafka.produce("t", list(letters), partition=0)


def cure_of(tmp_path, *lines, problem=EDITED):
    """Return the setting that a refused start names."""
    with pytest.raises(BrokerFailed, match=problem) as refusal:
        restart(tmp_path, *lines)
    return re.findall(r"--set (\S+)=(\S+)\. ", str(refusal.value))


@pytest.mark.parametrize("edited", ["ax", "a", "ba", "xab", "axb"])
def test_a_restart_with_edited_records_is_refused_and_writes_nothing(tmp_path, caplog, edited):
    restart(tmp_path, *values("ab"))
    with pytest.raises(BrokerFailed, match=EDITED):
        restart(tmp_path, *values("x", "new"), *values(edited))
    assert restart(tmp_path, *values("y", "new"), *values("ab")) == b"ab"
    assert not [each for each in caplog.records if each.name == "kbroker.seed"]


def test_a_line_whose_fields_are_reordered_is_not_edited(tmp_path):
    restart(tmp_path, {"topic": "t", "key": "k", "value": "a"})
    assert restart(tmp_path, {"key": "k", "topic": "t", "value": "a"}) == b"a"


def test_edited_records_are_written_once_their_topic_is_deleted(tmp_path):
    restart(tmp_path, *values("ab"))
    with started(tmp_path) as kafka:
        assert main(["topics", "delete", "t", "--bootstrap", kafka.bootstrap]) == 0
    assert restart(tmp_path, *values("x")) == b"x"


def test_a_topic_that_was_filled_without_this_seed_must_have_its_records(tmp_path):
    with started(tmp_path) as kafka:
        kafka.produce("t", ["a", "-", "b"])
    with pytest.raises(BrokerFailed, match=EDITED):
        restart(tmp_path, *values("ax"))
    assert restart(tmp_path, *values("ab")) == b"a-b"


TOO_LARGE = {"value": "v" * 2000}


@pytest.mark.parametrize(
    ("first", "last"),
    [
        ({"transaction": "commit", "records": [{"value": "v"}]}, TOO_LARGE),
        ({"gap": 5}, {"transaction": "commit", "records": [TOO_LARGE]}),
        ({"batch": [{"value": "v"}], "skipped": 3, "removed_last": 2}, TOO_LARGE),
    ],
)
@pytest.mark.parametrize("is_noted", [True, False])
def test_the_start_after_a_failed_seed_is_refused(tmp_path, first, last, is_noted):
    lines = [{"topic": "whole"} | first, {"topic": "t", "configs": {"max.message.bytes": 1000}}]
    lines += {"topic": "t"} | first, {"topic": "t"} | last
    with pytest.raises(BrokerFailed):
        restart(tmp_path, *lines)
    if is_noted:  # the records of clients do not make up for the seed's
        with started(tmp_path) as kafka:
            kafka.produce("t", ["v"] * 9)
    else:  # as on the data of an earlier release
        (tmp_path / "data" / "kbroker.seed").unlink()
    with pytest.raises(BrokerFailed, match=INCOMPLETE):
        restart(tmp_path, *lines)


def test_a_seed_of_a_library_that_keeps_more_is_refused_until_the_topic_is_altered(tmp_path):
    restart(tmp_path, *values("a"))
    line = {"topic": "t", "configs": {"retention.ms": -1}}
    with pytest.raises(BrokerFailed, match=r"topic t exists with retention\.ms=604800000"):
        restart(tmp_path, line, *values("a"))
    settings = {"log.dirs": tmp_path / "data", "kbroker.topics.alter": True}
    with broker(seed=tmp_path / "seed", settings=settings, in_process=True) as kafka:
        assert kafka.configs.get(topic="t")["retention.ms"] == "-1"


def test_only_appended_records_are_written_whatever_clients_have_done(tmp_path):
    assert restart(tmp_path, *values("ab")) == b"ab"
    produce(tmp_path, "c")
    for _ in range(2):
        assert restart(tmp_path, *values("abca")) == b"abcca"
    with started(tmp_path) as kafka:
        kafka.expire.records("t")
    assert restart(tmp_path, *values("abcad")) == b"d"


def test_a_topic_that_was_only_described_gets_its_first_records_after_those_of_clients(tmp_path):
    restart(tmp_path, {"topic": "t"})
    produce(tmp_path, "-")
    assert restart(tmp_path, *values("a")) == b"-a"


def test_transactions_gaps_and_batches_can_be_appended(tmp_path):
    lines = [
        {"topic": "t", "transaction": "commit", "records": [{"value": "a"}]},
        {"topic": "t", "gap": 2},
        {"topic": "t", "batch": [{"value": "b"}], "compression": "gzip"},
    ]
    assert restart(tmp_path, *lines) == b"ab"
    assert restart(tmp_path, *lines, *lines) == b"abab"
    assert cure_of(tmp_path, *lines, *lines[:2], lines[2] | {"compression": "none"})


def kcat(partition, offset, value, broker=1):
    place = {"topic": "t", "partition": partition, "offset": offset, "broker": broker}
    return place | {"tstype": "create", "ts": NOW_MS + offset, "key": None, "payload": value}


def test_a_new_export_with_another_order_and_other_text_adds_only_its_new_records(tmp_path):
    line = {"topic": "t", "partitions": 2}
    restart(tmp_path, line, kcat(0, 0, "a"), kcat(1, 0, "x"))
    export = [kcat(1, 0, "x", 2), kcat(1, 1, "y", 2), kcat(0, 0, "a", 3), kcat(0, 1, "b", 3)]
    assert restart(tmp_path, line | {"key_encoding": "text"}, *export) == b"abxy"


@pytest.mark.parametrize(
    "change", [{"key": "k"}, {"headers": {"h": "v"}}, {"timestamp": NOW_MS}, {"value": None}]
)
def test_a_change_of_any_stored_field_is_an_edit(tmp_path, change):
    restart(tmp_path, *values("a"))
    assert cure_of(tmp_path, values("a")[0] | change)


def test_a_record_that_was_exported_from_this_data_is_not_written_again(tmp_path):
    first = {"topic": "t", "value": "a", "timestamp": NOW_MS}
    with started(tmp_path, first) as kafka:
        kafka.produce("t", [{"value": "b", "timestamp": NOW_MS + 1}])
    exported, later = (first | {"value": "b", "timestamp": NOW_MS + each} for each in (1, 2))
    assert restart(tmp_path, first, exported, later, first) == b"abba"


def exported(letters, partition=0):
    return [
        {"topic": "t", "value": each, "partition": partition, "timestamp": NOW_MS + ord(each)}
        for each in letters
    ]


def seed_without_partitions_and_add_b(tmp_path):
    first = {"topic": "t", "value": "a", "timestamp": NOW_MS + ord("a")}
    with started(tmp_path, first) as kafka:
        kafka.produce("t", [{"value": "b", "timestamp": NOW_MS + ord("b")}])


def test_an_export_that_begins_with_all_records_of_the_topic_may_replace_the_seed(tmp_path):
    seed_without_partitions_and_add_b(tmp_path)
    for letters in ("ab", "abc", "abc"):
        assert restart(tmp_path, *exported(letters)) == letters.encode()


@pytest.mark.parametrize("letters", ["a", "ba", "ax", "xab"])
def test_an_export_that_differs_from_the_topic_is_an_edit(tmp_path, letters):
    seed_without_partitions_and_add_b(tmp_path)
    assert cure_of(tmp_path, *exported(letters))


def test_an_export_from_a_registry_with_other_ids_adds_only_its_new_records(tmp_path):
    def export(schema_id, letters):
        schema = {"subject": "t-value", "id": schema_id, "type": "AVRO", "schema": '"int"'}
        uses = {"topic": "t", "value_schemas": {str(schema_id): "t-value"}}
        prefix = f"\0\0\0\0{chr(schema_id)}"
        return schema, uses, *(e | {"value": prefix + e["value"]} for e in exported(letters))

    one = restart(tmp_path, *export(7, "a"), registry=True)
    assert restart(tmp_path, *export(9, "ab"), registry=True) == one + one[:-1] + b"b"


def test_an_appended_record_that_is_older_than_all_others_is_kept_too(tmp_path):
    first = aged("t", 8)
    restart(tmp_path, first)
    with started(tmp_path, first, aged("t", 100)) as kafka:
        kafka.clock.advance(1)
        assert int(kafka.configs.get(topic="t")["retention.ms"]) > 100 * DAY_MS


def test_a_new_schema_above_the_others_is_no_edit_and_new_records_get_the_stored_id(tmp_path):
    def schema(topic, kind):
        fields = [{"name": "n", "type": kind}]
        record = {"type": "record", "name": topic, "fields": fields}
        return {"subject": f"{topic}-value", "type": "AVRO", "schema": record}

    lines = [schema("t", "int"), {"topic": "t", "value": {"n": 1}}]
    one = restart(tmp_path, *lines, registry=True)
    grown = [schema("other", "long"), *lines, {"topic": "t", "value": {"n": 2}}]
    assert restart(tmp_path, *grown, registry=True) == one + one[:-1] + b"\x04"


def test_the_cure_of_an_edit_replaces_only_the_edited_topics_and_only_once(tmp_path):
    with started(tmp_path, *values("ab"), *values("a", "u"), *values("a", "kept")) as kafka:
        kafka.produce("kept", ["-"])
    edited = [*values("x"), *values("y", "u"), *values("a", "kept")]
    cure = cure_of(tmp_path, *edited)
    assert cure == [("kbroker.topics.reseed", "t,u")]
    with pytest.raises(BrokerFailed, match="Topic 'u' has other"):
        restart(tmp_path, *edited, settings={"kbroker.topics.reseed": "t"})
    assert restart(tmp_path) == b"ab"

    with started(tmp_path, *edited, settings=cure) as kafka:
        assert [len(kafka.records(each)) for each in ("t", "u", "kept")] == [1, 1, 2]
        kafka.produce("t", ["-"])
    assert restart(tmp_path, *edited, settings=cure) == b"x-"


def test_a_record_for_a_partition_that_the_stored_topic_lacks_is_refused_with_a_cure(tmp_path):
    restart(tmp_path, {"topic": "t", "partitions": 1}, *values("a"))
    lines = [{"topic": "t", "partitions": 2}, *values("a")]
    assert restart(tmp_path, *lines) == b"a"
    lines.append({"topic": "t", "value": "b", "partition": 1})
    cure = cure_of(tmp_path, *lines, problem="Topic 't' has 1 partition, but")
    assert restart(tmp_path, *lines, settings=cure) == b"ab"


@pytest.fixture
def interrupt(tmp_path, monkeypatch):
    """Return a function that starts with a seed, and ends once `choose` of its records are in."""
    write = planting.write_entries

    def start(lines, choose):
        async def write_some(hub, cluster, topic, entries):
            await write(hub, cluster, topic, choose(entries))
            raise ControlError("interrupted")

        with monkeypatch.context() as patch:
            patch.setattr(planting, "write_entries", write_some)
            with pytest.raises(BrokerFailed, match="interrupted"):
                restart(tmp_path, *lines)

    return start


@pytest.mark.parametrize("kind", ["CreateTime", "LogAppendTime"])
def test_starts_that_end_anywhere_neither_lose_nor_double_records(tmp_path, interrupt, kind):
    rng = random.Random(kind)
    lines = [{"topic": "t", "partitions": 2, "configs": {"message.timestamp.type": kind}}]

    def first_of_each_partition(entries):
        parts = [[e for e in entries if e.partition == index] for index in (0, 1)]
        return [e for part in parts for e in part[: rng.randint(0, len(part) // 2)]]

    for _ in range(2):  # the first seed, and then a longer one
        for _ in range(12):
            fields = {"partition": rng.randrange(2), "timestamp": rng.choice([None, NOW_MS])}
            lines.append({"topic": "t", "value": rng.choice("ab"), **fields})
        interrupt(lines, first_of_each_partition)
        interrupt(lines, first_of_each_partition)
        interrupt(lines, list)
        expected = sorted(lines[1:], key=lambda each: each["partition"])
        assert restart(tmp_path, *lines).decode() == "".join(each["value"] for each in expected)


def test_an_interrupted_start_goes_on_after_the_records_of_clients(tmp_path, interrupt):
    interrupt(values("abc"), lambda entries: entries[:1])
    produce(tmp_path, "-")
    assert restart(tmp_path, *values("abc")) == b"a-bc"


def test_after_an_interrupted_start_only_unwritten_records_may_be_edited(tmp_path, interrupt):
    interrupt(values("abc"), lambda entries: entries[:1])
    assert cure_of(tmp_path, *values("xbc"))
    assert restart(tmp_path, *values("axc")) == b"axc"


def test_an_interrupted_start_whose_records_were_deleted_is_refused(tmp_path, interrupt):
    interrupt(values("ab"), lambda entries: entries[:1])
    with started(tmp_path) as kafka:
        kafka.expire.records("t")
    cure = cure_of(tmp_path, *values("ab"), problem=INCOMPLETE)
    assert restart(tmp_path, *values("ab"), settings=cure) == b"ab"


def test_notes_of_another_shape_are_refused_and_the_start_works_without_them(tmp_path):
    restart(tmp_path, *values("a"))
    (tmp_path / "data" / "kbroker.seed").write_text(json.dumps({"0": {"written": {"": 1}}}))
    with pytest.raises(BrokerFailed, match="Without that file"):
        restart(tmp_path, *values("a"))
    (tmp_path / "data" / "kbroker.seed").unlink()
    assert restart(tmp_path, *values("ab")) == b"ab"


@pytest.mark.slow
def test_each_seed_of_a_command_is_loaded(tmp_path):
    words = []
    for name in "ab":
        (tmp_path / name).mkdir()
        words.append(f"--seed={write_seed(tmp_path / name, *values(name))}")
    with serving.started("serve", "--port=0", f"--data={tmp_path}/data", *words):
        pass
    assert restart(tmp_path) == b"ab"


@pytest.mark.slow
def test_a_cluster_of_one_command_gets_only_the_appended_records(tmp_path):
    for letters in ("ab", "abc"):
        words = [f"--data={tmp_path}/data", f"--seed={write_seed(tmp_path, *values(letters))}"]
        with serving.started("cluster", "start", "--port=0", "--no-sync", *words) as found:
            assert trio.run(stored, found["KAFKA_BOOTSTRAP_SERVERS"]).decode() == letters
