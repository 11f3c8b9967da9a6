"""A kill that loses no byte changes no response of a log, whatever has happened to it before.

A seed drives one log, as a leader and as a follower, and kills it again and again. A few things may
differ, as in Apache Kafka. A DeleteRecords that was not checkpointed is forgotten, and so is an
epoch that has no record yet. A log that was truncated into compacted offsets ends at its last
batch. KBROKER_RESTART_SEEDS sets how many seeds.
"""

import os
from collections import Counter
from dataclasses import replace
from random import Random

import pytest

from kbroker.storage.append_origin import Origin
from kbroker.storage.log.flush import flush
from kbroker.storage.log.follower_append import append_assigned
from kbroker.storage.log.reader import aborted_transactions
from kbroker.storage.log.retention import delete_old_segments
from kbroker.storage.log.timestamp_search import offset_for_timestamp, offset_of_max_timestamp
from kbroker.storage.log.truncation import increment_log_start_offset, truncate_to
from kbroker.storage.record.batch import BatchHeader, set_base_offset, set_leader_epoch
from kbroker.storage.record.builder import NewRecord, build_batch, build_marker
from tests.storage.compacting import COMPACT, HOUR_MS, clean
from tests.storage.log_dirs import ID, start
from tests.storage.logs import NOW_MS, append_batch, new_disk

SEEDS = int(os.environ.get("KBROKER_RESTART_SEEDS", "30"))
STEPS = 150
IDEMPOTENT, TRANSACTIONAL = (1, 2), (3, 4, 5)


class History:
    """A log, and the random things that happen to it."""

    def __init__(self, seed):
        self.rng = rng = Random(seed)
        self.disk = new_disk(seed)
        policy = rng.choice((["compact"], ["compact"], ["delete"], ["compact", "delete"]))
        self.config = replace(
            COMPACT,
            cleanup_policy=frozenset(policy),
            segment_bytes=rng.choice((400, 1000)),
            retention_ms=-1,
            retention_bytes=2000,
            producer_id_expiration_ms=1000 * HOUR_MS,
        )
        self.keys = rng.choice((2, 10))
        self.now_ms, self.epoch = NOW_MS, 0
        self.sent = []  # the headers of the producers' batches
        self.compared = Counter()
        self.open()

    def open(self):
        self.log_dir = start(self.disk)
        self.log = self.log_dir.open_log("t", 0, self.config, now_ms=self.now_ms, topic_id=ID)

    def step(self):
        self.disk.now_ms = self.now_ms = self.now_ms + self.rng.randrange(1000)
        steps = {
            self.write: 50,
            self.end_transaction: 14,
            self.change_leader: 8,
            self.compact: 8,
            self.kill: 6,
            self.truncate: 2,
            self.delete_records: 2,
            self.retain: 2,
            self.checkpoint: 1,
            self.wait_for_delete_horizons: 2,
            self.stop: 1,
        }
        self.rng.choices(list(steps), list(steps.values()))[0]()

    def append(self, batch):
        """Append a batch as the leader, or as a follower whose leader may have compacted some."""
        batch, log = memoryview(bytearray(batch)), self.log
        if self.epoch % 3:
            append_batch(
                log, batch, leader_epoch=self.epoch, now_ms=self.now_ms, origin=Origin.COORDINATOR
            )
            return
        skipped = (
            self.rng.choice((0, 0, 3))
            if self.config.compacts and log.log_end_offset > log.log_start_offset
            else 0
        )
        set_base_offset(batch, log.log_end_offset + skipped)
        set_leader_epoch(batch, self.epoch)
        append_assigned(log, batch, leader_epoch=-1, now_ms=self.now_ms, origin=Origin.REPLICATION)

    def write(self):
        rng = self.rng
        producer_id = rng.choice((-1, *IDEMPOTENT, *TRANSACTIONAL))
        known = self.log.producers.producers.get(producer_id)
        records = [
            NewRecord(
                self.now_ms - rng.randrange(5000),
                b"%d" % rng.randrange(self.keys),
                None if rng.random() < 0.1 else rng.randbytes(20),
            )
            for _ in range(rng.randint(1, 3))
        ]
        batch = build_batch(
            records,
            producer_id=producer_id,
            producer_epoch=min(producer_id, 0),
            base_sequence=known.last_sequence + 1 if known else min(producer_id, 0),
            is_transactional=producer_id in TRANSACTIONAL,
        )
        self.append(batch)
        if producer_id >= 0:
            self.sent.append(BatchHeader(batch))

    def end_transaction(self):
        producer_id, is_commit = self.rng.choice(TRANSACTIONAL), self.rng.random() < 0.5
        self.append(
            build_marker(
                producer_id, 0, is_commit=is_commit, coordinator_epoch=0, timestamp=self.now_ms
            )
        )

    def change_leader(self):
        self.epoch += 1
        if self.epoch % 3:
            self.log.assign_epoch(self.epoch)

    def compact(self):
        flush(self.log)  # as after each roll. The recovery point is checkpointed only later.
        clean(self.disk, self.log, self.now_ms, self.rng.choice((600, 1 << 20)))

    def wait_for_delete_horizons(self):
        self.now_ms += 2 * HOUR_MS
        self.checkpoint()

    def checkpoint(self):
        flush(self.log)
        self.log_dir.checkpoints.write_offsets()

    def truncate(self):
        log = self.log
        lowest = max(log.log_start_offset, log.log_end_offset - 20)
        truncate_to(log, self.rng.randint(lowest, log.log_end_offset), self.now_ms)
        self.log_dir.checkpoints.write_offsets()
        self.change_leader()

    def delete_records(self):
        log = self.log
        increment_log_start_offset(log, self.rng.randint(log.log_start_offset, log.log_end_offset))

    def retain(self):
        delete_old_segments(self.log, self.now_ms)

    def stop(self):
        self.restart(self.log_dir.close)

    def kill(self):
        self.restart(self.disk.process_ended)

    def restart(self, end):
        log = self.log
        start_offset, end_offset = log.log_start_offset, log.segments.active.next_offset()
        if end_offset != log.log_end_offset:
            return  # it was truncated into compacted offsets
        before = self.responses()
        end()
        self.open()
        assert self.log.log_start_offset <= start_offset
        increment_log_start_offset(self.log, start_offset)
        after = self.responses()
        for name, responses in before.items():
            assert after[name] == responses, name
            self.compared[name] += any(responses)
        self.compared["compacted and recovered"] += (log.cleaned_to or 0) > self.log.recovery_point
        self.change_leader()

    def responses(self):
        log = self.log
        start_offset, end_offset = log.log_start_offset, log.log_end_offset
        offsets = range(start_offset, end_offset)
        last_epoch = log.epochs.epoch_for_offset(end_offset - 1) if offsets else None
        epochs = range(last_epoch or 0)
        times = range(self.now_ms, self.now_ms - 60_000, -2500)
        return {
            "records": [bytes(batch) for batch in log.batches(start_offset)],
            "end offset": [end_offset],
            "aborted batches": [offset for offset in offsets if self.is_aborted(offset)],
            "epochs": [log.epochs.epoch_for_offset(offset) for offset in offsets],
            "ends of epochs": [log.epochs.end_offset_for(epoch, end_offset) for epoch in epochs],
            "last stable offset": [log.first_unstable_offset(end_offset)],
            "searches by time": [offset_for_timestamp(log, time) for time in times],
            "newest record": [offset_of_max_timestamp(log)],
            "retries": [self.retry(header) for header in self.sent[-30:]],
        }

    def is_aborted(self, offset):
        """Return True if a fetch at `offset` makes a read_committed consumer skip its records."""
        log = self.log
        fetched = log.read(offset, 1)
        if fetched.records is None:
            return False
        header = BatchHeader(fetched.records.read())
        return (
            header.record_count
            and not header.is_control
            and any(
                each.producer_id == header.producer_id
                and each.first_offset <= header.last_offset <= each.last_offset
                for each in aborted_transactions(log.segments, offset, fetched, log.log_end_offset)
            )
        )

    def retry(self, header):
        """Return the offsets at which the log knows a batch that may still be sent again."""
        known = self.log.producers.producers.get(header.producer_id)
        if known is None:
            return None
        # Nobody retries a batch once its transaction has ended.
        first_offset = known.current_transaction_first_offset if header.is_transactional else 0
        if first_offset is None:
            return None
        for each in known.batches:
            if each.last_sequence == header.last_sequence and each.first_offset >= first_offset:
                return each.first_offset, each.last_offset
        return None


@pytest.mark.parametrize("share", range(3))
def test_a_restart_changes_no_response_of_a_log_and_reports_no_loss(share, caplog):
    compared = Counter()
    for seed in range(share, SEEDS, 3):
        history = History(seed)
        try:
            for _ in range(STEPS):
                history.step()
            assert not caplog.text
        except AssertionError as error:
            error.add_note(f"seed {seed}")
            raise
        compared.update(history.compared)
    assert min(compared.values()) >= 5, f"too little was compared: {compared}"
