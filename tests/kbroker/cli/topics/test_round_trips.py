"""Random topics are equal after an export and its load, and after a copy."""

import json

import pytest
from hypothesis import HealthCheck, Phase, example, given, settings
from hypothesis import strategies as st

from kbroker.testing import broker
from tests.kbroker.cli.topics.topic_contents import contents, framed, new_name, topics
from tests.kbroker.services.registry import shop
from tests.kbroker.services.registry.clients import Http, record, reference

pytestmark = pytest.mark.slow

KINDS = {
    "avro": ("AVRO", "avsc", "shop.Item"),
    "proto": ("PROTOBUF", "proto", "item.proto"),
    "json": ("JSON", "json", "item.json"),
}
# These could begin like a schema id, but never like one that the registry has.
BYTES = st.none() | st.text().map(str.encode) | st.binary().map(lambda each: b"\0\x7f" + each)
RECORDS = st.fixed_dictionaries(
    {
        "key": BYTES,
        "value": BYTES | st.sampled_from(list(KINDS)),
        "headers": st.lists(st.tuples(st.text(max_size=4), BYTES).map(list), max_size=3),
        "timestamp": st.integers(0, 4_000_000_000_000),
        "partition": st.integers(0, 3),
    }
)
RUNS = st.lists(RECORDS, min_size=1, max_size=5)
ENTRIES = st.one_of(
    RECORDS,
    st.fixed_dictionaries({"transaction": st.sampled_from(["commit", "abort"]), "records": RUNS}),
    st.fixed_dictionaries(
        {
            "batch": RUNS,
            "compression": st.sampled_from(["none", "gzip", "zstd"]),
            "removed_between": st.integers(0, 2),
        }
    ),
)
CONFIGS = st.fixed_dictionaries(
    {"retention.ms": st.just("-1"), "message.timestamp.after.max.ms": st.just(str(2**62))},
    optional={"compression.type": st.just("zstd"), "segment.ms": st.just("123456789")},
)
EACH_KIND = [{"value": kind, "partition": 0, "timestamp": 5} for kind in KINDS]


def register_orders(kafka, topic, own_kind):
    """Register an order in each format, one under the topic's subject. Return the subjects."""
    registry, subjects = Http(kafka.registry_url), {}
    for kind, (name, suffix, imported) in KINDS.items():
        item = f"{topic}-{kind}-item"
        subjects[kind] = f"{topic}-value" if kind == own_kind else f"{topic}-{kind}"
        registry.register(item, shop.FILES[f"item.{suffix}"], name)
        order = shop.FILES[f"order.{suffix}"]
        registry.register(subjects[kind], order, name, references=reference(imported, item))
    return subjects


def with_orders(entry, subjects):
    for field in {"records", "batch"} & entry.keys():
        return entry | {field: [with_orders(each, subjects) for each in entry[field]]}
    if (kind := entry["value"]) in subjects:
        return entry | {"value": shop.ORDERS[kind], "value_subject": subjects[kind]}
    return entry


def meanings(kafka, topic):
    """List the records with a decoded value in place of each schema id."""
    found = sorted(kafka.records(topic, decode=True), key=lambda r: (r.partition, r.offset))
    return [
        (r.partition, r.timestamp, r.key, r.headers)
        + ((r.value,) if r.decoded_value is None else (r.value[5:], r.decoded_value))
        for r in found
    ]


@settings(
    max_examples=12,
    phases=[Phase.explicit, Phase.generate],  # shrinking a failure takes minutes
    suppress_health_check=[HealthCheck.function_scoped_fixture],
)
@given(entries=st.lists(ENTRIES, max_size=8), configs=CONFIGS, kind=st.sampled_from(list(KINDS)))
@example(entries=EACH_KIND, configs={"retention.ms": "-1"}, kind="proto")
def test_a_random_topic_arrives_equal(move, shell, source, target, entries, configs, kind):
    topic, renamed = new_name(), new_name()
    Http(target.registry_url).register(renamed, record(renamed))  # so that the ids differ
    source.create_topics([f"{topic}:5:{','.join(map('='.join, configs.items()))}"])
    subjects = register_orders(source, topic, kind)
    source.produce(topic, [with_orders(each, subjects) for each in entries], raw=True)

    move(topic, then=[f"--rename={topic}={renamed}"])

    assert meanings(target, renamed) == meanings(source, topic)
    assert target.configs.get(topic=renamed) == source.configs.get(topic=topic)
    (described,) = shell.run_json("topics", "describe", renamed, f"--bootstrap={target.bootstrap}")
    assert len(described["partitions"]) == 5
    assert Http(target.registry_url)(f"GET /subjects/{renamed}-value/versions") == [1]


def test_an_export_starts_a_broker_with_its_schemas_and_its_old_records(shell, source, tmp_path):
    topic, path = new_name(), tmp_path / "seed"
    Http(source.registry_url).register(new_name(), record(topic))
    source.create_topics([f"{topic}:2:retention.ms=60000"])
    subjects = register_orders(source, topic, "avro")
    source.produce(topic, [with_orders(each, subjects) for each in EACH_KIND])
    source.configs.set({"message.timestamp.type": "LogAppendTime"}, topic=topic)
    reading = f"--bootstrap={source.bootstrap}", f"--registry-url={source.registry_url}"
    path.write_text(shell.run("topics", "export", topic, *reading), "utf-8")

    for _start in range(2):
        with broker(
            seed=path, registry=True, settings={"log.dirs": str(tmp_path / "data")}
        ) as seeded:
            assert meanings(seeded, topic) == meanings(source, topic)
            assert [each[-1] for each in meanings(seeded, topic)] == list(shop.ORDERS.values())
            configs = seeded.configs.get(topic=topic)
        assert configs["message.timestamp.type"] == "LogAppendTime"
        assert int(configs["retention.ms"]) > 10**12


def test_a_subject_keeps_its_history_although_its_versions_conflict(move, source, target):
    topic, ours, theirs = new_name(), Http(source.registry_url), Http(target.registry_url)
    subject = f"{topic}-value"
    ours(f"PUT /config/{subject}", compatibility="NONE")
    ids = [ours.register(subject, record(topic, a=each)) for each in ("int", "string", "boolean")]
    ours(f"PUT /config/{subject}", compatibility="FULL")
    ours(f"DELETE /subjects/{subject}/versions/1")
    source.produce(topic, [framed(ids[0], b"*"), framed(ids[1], b"\2x")])

    move(topic)

    assert [r.decoded_value for r in target.records(topic, decode=True)] == [{"a": 21}, {"a": "x"}]
    latest = theirs(f"GET /subjects/{subject}/versions/latest")
    assert json.loads(latest["schema"]) == record(topic, a="boolean")
    assert len(theirs(f"GET /subjects/{subject}/versions")) == 2
    assert theirs(f"GET /config/{subject}")["compatibilityLevel"] == "FULL"


def test_a_subject_whose_config_inherits_its_level_is_moved_with_that_level(move, source, target):
    topic, ours = new_name(), Http(source.registry_url)
    ours("PUT /config/:.__GLOBAL:", compatibility="FULL")
    ours(f"PUT /config/{topic}-value", normalize=True)
    ours.register(f"{topic}-value", record(a="int"))
    source.produce(topic, [{"value": {"a": 1}}])

    move(topic)
    ours("DELETE /config/:.__GLOBAL:")

    config = Http(target.registry_url)(f"GET /config/{topic}-value")
    assert config["compatibilityLevel"] == "FULL"


def test_a_subject_of_the_target_that_conflicts_stops_the_transfer(move, source, target):
    topic, theirs = new_name(), Http(target.registry_url)
    Http(source.registry_url).register(f"{topic}-value", record(a="int"))
    theirs.register(f"{topic}-value", record(a="string"))
    source.produce(topic, [{"value": {"a": 1}}])

    assert "incompatible" in move(topic, status=1)

    assert theirs(f"GET /subjects/{topic}-value/versions") == [1]
    assert topic not in topics(target)


def test_ids_in_headers_are_replaced_and_a_number_that_begins_like_one_is_not(move, source, target):
    topic, ours = new_name(), Http(source.registry_url)
    for _ in range(40):  # more than the source has, so that no id stays the same by chance
        Http(target.registry_url).register(name := new_name(), record(name))
    schema_id = ours.register(f"{topic}-value", record(topic, a="int"))
    guid = bytes.fromhex(ours(f"GET /subjects/{topic}-value/versions/1")["guid"].replace("-", ""))
    number = framed(schema_id, b"\xff\xff\xff")
    records = [
        {"key": number, "value": framed(schema_id, b"*")},
        {"key": number, "value": b"*", "headers": {"__value_schema_id": framed(schema_id, b"")}},
        {"key": number, "value": b"*", "headers": {"__value_schema_id": b"\1" + guid}},
    ]
    source.produce(topic, records)

    move(topic)

    found = [(each.key, each.decoded_value) for each in target.records(topic, decode=True)]
    assert found == [(number, {"a": 21})] * 3


def test_a_value_whose_id_is_in_a_header_keeps_its_first_bytes(move, source, target):
    topic = new_name()
    schema = {"type": "fixed", "name": topic, "size": 5}
    schema_id = Http(source.registry_url).register(f"{topic}-value", schema)
    for _ in range(schema_id):  # so that the id changes
        Http(target.registry_url).register(name := new_name(), record(name))
    prefix = framed(schema_id, b"")
    source.produce(topic, [{"value": prefix, "headers": {"__value_schema_id": prefix}}])

    move(topic)

    ((*_, value, headers),) = contents(target, topic)
    assert value == prefix
    assert headers != contents(source, topic)[0][-1]


def test_a_large_batch_keeps_the_time_at_which_it_was_appended(move, source, target):
    topic = new_name()
    source.create_topics([f"{topic}:1:message.timestamp.type=LogAppendTime"])
    source.produce(topic, [{"value": "v" * 100_000, "timestamp": 5}])

    move(topic)

    assert contents(target, topic) == contents(source, topic)


@pytest.mark.parametrize("compression", ["none", "zstd"])
def test_large_batches_arrive_equal(move, source, target, compression):
    topic = new_name()
    source.create_topics([f"{topic}:2"])
    records = [{"value": new_name() * 10 + str(n), "partition": n % 2} for n in range(20_000)]
    batches = [records[at : at + 10_000] for at in (0, 10_000)]
    source.produce(topic, [{"batch": each, "compression": compression} for each in batches])

    move(topic, "--last=9000")

    whole = contents(source, topic)
    assert contents(target, topic) == whole[1000:10_000] + whole[11_000:]
