"""`record-without-schema` warns of values that lack a known schema id, and of nothing else."""

from uuid import UUID

import pytest
from confluent_kafka import Producer

from kbroker.harness.check.events import NO_OFFSET, Origin, Place, Registered, Written
from kbroker.harness.check.rules import record_without_schema
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.testing import broker
from tests.kbroker.harness.check.story import Story
from tests.kbroker.harness.control.clients import Clients
from tests.kbroker.services.registry.clients import Http
from tests.kbroker.services.registry.shop import SCHEMA_LINES, write_seed

RULE, HEADER = "record-without-schema", "__value_schema_id"
GUID = UUID(int=7)
KNOWN, UNKNOWN = b"\0\0\0\0\1", b"\0\0\0\0\2"


class Subjects:
    def __init__(self, topic, since_ms):
        self._since_ms = {f"{topic}-value": since_ms}

    def registered_ms(self, subject):
        return self._since_ms.get(subject)

    def has_given(self, schema_id):
        return schema_id in (1, str(GUID))


def story_of(topic="orders", since_ms=0):
    story = Story(RULE)
    story.checker.feed(Registered(Origin(0), Subjects(topic, since_ms)))
    return story


def write(story, *values, header=None, topic="orders", offset=10):
    headers = [] if header is None else [(HEADER, header)]
    content = bytes(build_batch([NewRecord(1, b"k", each, headers) for each in values]))
    story.tell(Written, Place(topic, 0), content, 1.0, offset, epoch_s=4.0)


@pytest.mark.parametrize(
    ("value", "header", "cause"),
    [
        (b'{"id": 1}', None, "without a schema id"),
        (b"", None, "without a schema id"),
        (KNOWN[:4], None, "without a schema id"),
        (b"\2" + KNOWN[1:] + bytes(12), None, "without a schema id"),
        (b"x", b"\1" + GUID.bytes[:15], "without a schema id"),
        (UNKNOWN + b"x", None, "with the schema id 2, which is unknown"),
        (KNOWN, UNKNOWN, "with the schema id 2, which is unknown"),
        (b"x", b"\1" + bytes(16), f"with the schema id {UUID(int=0)}, which is unknown"),
    ],
)
def test_a_value_without_a_known_id_is_a_warning(value, header, cause):
    story = story_of()
    write(story, None, value, value, header=header)
    (finding,) = story.findings()
    assert (finding.level, finding.offsets, finding.count) == ("warning", [11], 2)
    assert cause in finding.cause


@pytest.mark.parametrize(
    ("value", "options"),
    [
        (KNOWN, {}),
        (None, {}),
        (b"x", {"header": KNOWN}),
        (b"", {"header": b"\1" + GUID.bytes + b"\0"}),
        (b"x", {"topic": "other"}),
        (b"x", {"offset": NO_OFFSET}),
    ],
)
def test_known_ids_tombstones_other_topics_and_refused_writes_are_fine(value, options):
    story = story_of()
    write(story, value, **options)
    assert story.findings() == []


@pytest.mark.parametrize(
    "topic",
    [
        "app-KTABLE-SUPPRESS-STATE-STORE-0000000007-changelog",
        "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic",
        "app-named-subscription-response-topic",
    ],
)
def test_values_that_kafka_streams_wraps_are_fine(topic):
    story = story_of(topic)
    write(story, b"\x80" + KNOWN, topic=topic)
    assert story.findings() == []


@pytest.mark.parametrize(("since_ms", "levels"), [(5000, ["warning"]), (5001, [])])
def test_only_a_write_after_the_registration_counts(since_ms, levels):
    story = story_of(since_ms=since_ms)
    write(story, b"x")
    assert story.levels() == levels


def test_an_unreadable_registry_is_reported_as_unchecked():
    story = story_of()
    story.checker.feed(Registered(Origin(0), None))
    write(story, b"x")
    assert story.findings() == []
    assert f"{RULE} missed writes while the registry was unreadable." in story.outcome().unchecked


def test_a_busy_topic_is_sampled_and_the_report_says_so(monkeypatch):
    monkeypatch.setattr(record_without_schema, "RECORDS_IN_FULL", 2)
    story = story_of()
    for _ in range(17):
        write(story, b"x")
    assert [each.count for each in story.findings()] == [3]
    assert any(f"{RULE} sees only 1 in 16" in each for each in story.outcome().unchecked)


def test_a_stock_client_is_judged_by_the_schemas_of_a_seed(tmp_path):
    seed = tmp_path / "seed.jsonl"
    seed.write_text(
        '{"subject": "orders-value", "type": "AVRO", "schema": {"type": "int"}}\n'
        '{"topic": "orders", "value": "of the seed, which is no client", "raw": true}\n'
    )
    with broker(registry=True, check=True, seed=seed) as kafka:
        for _ in range(2):
            producer = Producer({"bootstrap.servers": kafka.bootstrap, "enable.idempotence": True})
            for value in (KNOWN + b"\2", None, b"plain", UNKNOWN + b"\2"):
                producer.produce("orders", value)
            assert producer.flush(60) == 0
            del producer
            found = [(each.rule, each.offsets, each.count) for each in kafka.findings(clear=True)]
            assert found == [(RULE, [3], 2)]
            kafka.reset()


@pytest.mark.slow
def test_a_client_that_never_asks_the_registry_is_noticed_also_after_a_reset(tmp_path):
    def topics_found_after(*writes):
        producer = clients.producer(enable_idempotence=True)
        for topic, value in writes:
            producer.produce(topic, value)
        assert producer.flush(60) == 0
        return [(each.rule, each.topic) for each in kafka.findings(clear=True)]

    seed = write_seed(tmp_path, [*SCHEMA_LINES, {"topic": "json"}, {"topic": "new"}])
    with broker(seed=seed, registry=True, check=True) as kafka, Clients(kafka) as clients:
        for _ in range(2):
            writes = ("json", b"{}"), ("new", b"{}"), ("json", None)
            assert topics_found_after(*writes) == [(RULE, "json")]
            assert Http(kafka.registry_url).register("new-value", '"int"') == 7
            assert topics_found_after(("new", b"\0\0\0\0\7\2")) == []
            kafka.reset()
        assert topics_found_after(("json", b"\0\0\0\0\7\2")) == [(RULE, "json")]
