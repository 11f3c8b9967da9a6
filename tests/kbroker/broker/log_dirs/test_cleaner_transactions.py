"""Compaction of a log with an open transaction."""

from kbroker.storage.append_origin import Origin
from kbroker.storage.record.batch import records
from kbroker.storage.record.builder import NewRecord, build_batch
from tests.kbroker.broker.broker_parts import NOW_MS
from tests.kbroker.broker.log_dirs.cleaners import cleaner_of
from tests.kbroker.broker.partitions.topic_logs import let_time_pass_until, new_topic_logs


async def test_compaction_keeps_the_committed_value_of_a_key_that_an_open_transaction_updates(
    autojump_clock, nursery, caplog
):
    """The transaction may still abort, and the key would have no value left."""
    caplog.set_level("INFO", "kbroker.cleaner")
    rig = await new_topic_logs({"cleanup.policy": "compact", "internal.segment.bytes": "1000"})

    def append(key, value, **producer):
        batch = build_batch([NewRecord(NOW_MS, key, value.ljust(600))], **producer)  # one segment
        rig.partition.append(memoryview(batch), NOW_MS, Origin.COORDINATOR)

    append(b"key", b"replaced")
    append(b"key", b"committed")
    append(b"key", b"open", producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True)
    append(b"other", b"last")
    nursery.start_soon(rig.flusher.run)
    nursery.start_soon(cleaner_of(rig).run)
    await let_time_pass_until(lambda: "is compacted" in caplog.text)

    kept = [each.value.strip() for batch in rig.partition.log.batches(0) for each in records(batch)]
    assert kept == [b"committed", b"open", b"last"]
