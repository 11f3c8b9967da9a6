"""A seed's topics get the partitions and the retention that its records need."""

import os
import threading
from datetime import timedelta

import pytest
import trio

from kbroker.compat.kit import waiting
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.hosting import _plant_file
from kbroker.harness.control.hub import Hub
from kbroker.testing import BrokerFailed, broker
from tests.kit.signals import needs_posix

from .seeded_brokers import DAY_MS, aged, write_seed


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


def test_old_records_stay_if_only_the_broker_has_a_retention(tmp_path):
    seed = write_seed(tmp_path, aged("old", 8))
    with broker(seed=seed, settings={"log.retention.hours": 168}) as kafka:
        kafka.clock.advance(1)
        assert counts(kafka, "old") == [1]


def test_a_record_that_its_topics_own_retention_deletes_is_refused_unless_allowed(tmp_path):
    line = {"topic": "old", "configs": {"retention.ms": 7 * DAY_MS}}
    with (
        pytest.raises(BrokerFailed, match='"allow_expired": true'),
        broker(seed=write_seed(tmp_path, line, aged("old", 8))),
    ):
        pass
    with broker(seed=write_seed(tmp_path, line | {"allow_expired": True}, aged("old", 8))) as kafka:
        kafka.clock.advance(1)
        assert counts(kafka, "old") == [0]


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


@needs_posix("a named pipe")
async def test_the_hub_runs_other_tasks_while_it_reads_a_seed(tmp_path):
    os.mkfifo(path := tmp_path / "seed")
    has_run, seen = threading.Event(), []

    def write():
        with path.open("w") as pipe:  # this returns once the hub has begun to read
            token.run_sync_soon(has_run.set)
            seen.append(has_run.wait(waiting.TIMEOUT_S))
            pipe.write("3")

    token = trio.lowlevel.current_trio_token()
    threading.Thread(target=write, daemon=True).start()
    with pytest.raises(ControlError, match="line 1 must be an object"):
        await _plant_file(Hub(), [], str(path))
    assert seen == [True]
