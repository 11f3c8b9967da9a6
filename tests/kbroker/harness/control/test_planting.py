"""A seed's topics get the partitions and the retention that its records need."""

import json
import time
from datetime import timedelta

import pytest

from kbroker.testing import BrokerFailed, broker

DAY_MS = 86_400_000


def write_seed(tmp_path, *lines):
    (tmp_path / "seed").write_text("\n".join(map(json.dumps, lines)))
    return tmp_path / "seed"


def aged(topic, days):
    return {"topic": topic, "value": "v", "timestamp": int(time.time() * 1000 - days * DAY_MS)}


def counts(kafka, *topics):
    return [len(kafka.records(each)) for each in topics]


def test_the_oldest_record_decides_the_retention_unless_it_would_stay_anyway(tmp_path):
    topics = {
        "young": {},
        "compacted": {"cleanup.policy": "compact"},
        "stamped": {"message.timestamp.type": "LogAppendTime"},
    }
    lines = [{"topic": name, "configs": configs} for name, configs in topics.items()]
    lines += aged("young", 2), aged("compacted", 8) | {"key": "k"}, aged("stamped", 8)
    lines += aged("mixed", 1), aged("mixed", 8), aged("mixed", 2)
    with broker(seed=write_seed(tmp_path, *lines)) as kafka:
        found = [int(kafka.configs.get(topic=each)["retention.ms"]) for each in (*topics, "mixed")]
    assert [each // DAY_MS for each in found] == [7, 7, 7, 15]


def test_old_records_stay_as_long_as_new_ones(tmp_path):
    records = aged("old", 8), aged("ancient", 9000), aged("due", 6.99)
    with broker(seed=write_seed(tmp_path, *records)) as kafka:
        for _ in range(2):
            kafka.clock.advance(timedelta(days=6.9))
            assert counts(kafka, "old", "ancient", "due") == [1, 1, 1]
            kafka.clock.advance(timedelta(days=0.2))
            assert counts(kafka, "old", "ancient", "due") == [0, 0, 0]
            kafka.reset()


@pytest.mark.parametrize(
    "options",
    [
        {"topics": ["old:1:retention.ms=604800000"]},
        {"settings": {"log.retention.hours": 168}},
        {"settings": {"log.retention.minutes": 60}},
    ],
)
def test_the_users_own_retention_is_kept_with_a_warning(tmp_path, caplog, options):
    with broker(seed=write_seed(tmp_path, aged("old", 8)), **options) as kafka:
        kafka.clock.advance(1)
        assert counts(kafka, "old") == [0]
    assert "give the topic the config retention.ms=-1" in caplog.text


def test_a_topic_that_keeps_its_records_for_good_causes_no_warning(tmp_path, caplog):
    with broker(seed=write_seed(tmp_path, aged("old", 8)), topics=["old:1:retention.ms=-1"]):
        pass
    assert "retention.ms" not in caplog.text


def test_a_restart_warns_of_a_topic_whose_records_have_expired(tmp_path, caplog):
    seed = write_seed(tmp_path, aged("gone", 0), aged("kept", 0))
    for _ in range(2):
        assert "not seeded again" not in caplog.text
        with broker(seed=seed, settings={"log.dirs": tmp_path / "data"}) as kafka:
            kafka.expire.records("gone")
    assert "topic 'gone' have expired or were deleted" in caplog.text
    assert "topic 'kept' have expired" not in caplog.text


def test_a_restart_names_the_topics_whose_records_are_not_written(tmp_path, caplog):
    for topics in ("ab", "abc"):
        assert "not written" not in caplog.text
        seed = write_seed(tmp_path, *({"topic": each, "value": topics} for each in topics))
        with broker(seed=seed, settings={"log.dirs": tmp_path / "data"}) as kafka:
            values = [each.value for topic in topics for each in kafka.records(topic)]
    assert values == [b"ab", b"ab", b"abc"]
    (line,) = (each for each in caplog.messages if "not written" in each)
    facts = "(offsets used: 1, in the seed: 1)"
    assert f"already have records: a {facts}, b {facts}. " in line


TOO_LARGE = {"value": "v" * 2000}


@pytest.mark.parametrize(
    ("first", "last", "amounts"),
    [
        ({"transaction": "commit", "records": [{"value": "v"}]}, TOO_LARGE, "2 of the 3"),
        ({"gap": 5}, {"transaction": "commit", "records": [TOO_LARGE]}, "6 of the 7"),
        ({"batch": [{"value": "v"}], "skipped": 3, "removed_last": 2}, TOO_LARGE, "6 of the 7"),
    ],
)
def test_the_start_after_a_failed_seed_says_that_it_is_incomplete(
    tmp_path, caplog, first, last, amounts
):
    lines = [{"topic": "whole"} | first, {"topic": "t", "configs": {"max.message.bytes": 1000}}]
    seed = write_seed(tmp_path, *lines, {"topic": "t"} | first, {"topic": "t"} | last)
    options = {"seed": seed, "settings": {"log.dirs": tmp_path / "data"}, "in_process": True}
    with pytest.raises(BrokerFailed), broker(**options):
        pass
    with broker(**options):
        pass
    (line,) = (each for each in caplog.messages if "incomplete" in each)
    assert line.startswith(f"The seed is incomplete: topic 't' has only {amounts} offsets")
    assert "already have records: whole (offsets used: " in caplog.text


@pytest.mark.parametrize(
    ("options", "count"),
    [({}, 3), ({"topics": ["orders"]}, 3), ({"settings": {"num.partitions": 5}}, 5)],
)
def test_a_topic_without_a_partition_count_gets_those_of_its_records(tmp_path, options, count):
    saved = {"Value": "v", "Offset": 0, "Partition": 2, "Headers": {}}
    with broker(seed=write_seed(tmp_path, {"topic": "orders"}, saved), **options) as kafka:
        for _ in range(2):
            assert [each.partition for each in kafka.records("orders")] == [2]
            kafka.produce("orders", ["v"], partition=count - 1)
            with pytest.raises(ValueError, match=f"it has {count}"):
                kafka.produce("orders", ["v"], partition=count)
            kafka.reset()


def test_a_partition_count_that_the_user_has_given_is_kept(tmp_path):
    seed = write_seed(tmp_path, {"topic": "t"}, {"topic": "t", "value": "v", "partition": 2})
    with (
        pytest.raises(BrokerFailed, match="no partition 2: it has 1"),
        broker(seed=seed, topics=["t:1"]),
    ):
        pass
