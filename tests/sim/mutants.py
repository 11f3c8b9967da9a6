"""Inject bugs into the product, one at a time, and check that the simulations find them.

    python -m tests.sim.mutants [--seeds 200] [WORD...]

This prints a table of how many seeds each bug took, and how it showed. Bugs in Raft are found by
the simulation in `tests/controller/raft`, and bugs in the cleaner by the compaction tests. Some
mutants need a rare chain of faults. They name a directed test, which is run if the simulations find
nothing.

`.ci/full mutants` passes this file to pytest, which makes each mutant a test. It needs no count, so
it runs a directed test first.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import pytest

from tests.controller.raft.mutants import MUTANTS as OF_THE_QUORUM
from tests.controller.raft.mutants import storms_to_find

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

ROOT = Path(__file__).resolve().parent.parent.parent
COPIED = ("pyproject.toml", "kbroker", "wire", "storage", "controller", "compat", "tests")

FOUND = re.compile(r"found after (\d+) seeds: (.*)")
CLEANINGS = "tests/storage/cleaner/test_cleaner.py"
SCENARIOS = "tests/kbroker/broker/node"
FAILED = re.compile(r"FAILED \S+?::(\S+)(?:.*\n)*.*?1 failed(?:, (\d+) passed)?")
# A replacement that uses a name which has moved fails too, but not because of its bug.
STALE = re.compile(r"\b(Name|Import|ModuleNotFound|Syntax|Attribute)Error: (?!'NoneType').*")
SEEDS = 200
RAFT_SEEDS = 1000  # they are very fast
SHOWN = 100  # characters of the failure

Found = tuple[int | str, str] | None  # the number of seeds, and the failure


class Mutant(NamedTuple):
    """A bug that replaces `old`, which occurs once in `file`, with `new`.

    Simulations of `nodes` nodes find it, or those of the quorum if `nodes` is None. `scenario` is a
    directed test that also finds it. `storm` is the option of `tests.sim.storm` that selects
    another kind of simulation, such as "aimed".
    """

    name: str
    file: str
    old: str
    new: str
    nodes: int | None = 1
    scenario: str | None = None
    storm: str | None = None


MUTANTS = [
    Mutant(
        "a batch that may overlap is acknowledged before its sync",
        "kbroker/broker/handlers/produce.py",
        "if self._pending_acks:\n            return DelayedProduce(",
        "if self._pending_acks and not self._ctx.connection.may_overlap:\n"
        "            return DelayedProduce(",
    ),
    Mutant(
        "owed responses are swapped",
        "kbroker/broker/server/owed_responses.py",
        "frames.append(later)",
        "frames.insert(0, later)",
    ),
    Mutant(
        "batches with a producer id overlap",
        "kbroker/broker/handlers/produce.py",
        " and not has_producer_id(records)",
        "",
        nodes=3,
        scenario="test_all_six_batches_are_stored_once_and_their_retries_get_their_offsets",
    ),
    Mutant(
        "kept data is not synced by default",
        "kbroker/config/topic.py",
        "syncs = topic.broker.kbroker_log_sync and",
        "syncs = False and",
    ),
    Mutant(
        "a leader confirms DeleteRecords before its disk has the new log start",
        "kbroker/broker/handlers/delete_records.py",
        "if not await _checkpoint(store, each)",
        "if False",
    ),
    Mutant(
        "a follower confirms DeleteRecords before its disk has the new log start",
        "kbroker/broker/replication/fetcher.py",
        "while self._note_unsaved_starts():",
        "while False:",
        nodes=4,
        scenario="test_deleted_records_stay_deleted_after_a_power_loss",
        storm="long",
    ),
    Mutant(
        "by default, a follower goes on to the next segment without a sync",
        "kbroker/broker/partitions/follower_writes.py",
        "if flush_messages < INT64_MAX and",
        "if not log.config.syncs_by_default and flush_messages < INT64_MAX and",
        nodes=3,
    ),
    Mutant(
        "tombstones and markers expire while a replica is away",
        "kbroker/broker/log_dirs/cleaner.py",
        "return not partition.is_replicated or set(partition.replicas) <= set(partition.isr)",
        "return True",
        nodes=3,
        scenario="test_a_tombstone_expires_on_no_replica_until_the_one_that_was_away_has_it",
    ),
    Mutant(
        "compaction removes the first batch of a leader epoch",
        "storage/cleaner/batch_filter.py",
        "if kept is None and begins_epoch:",
        "if False:",
        nodes=3,
    ),
    Mutant(
        "a producer expires by the timestamp of its last record",
        "storage/producer/state.py",
        "if written_ms - timestamp <= self.expiration_ms // _RECENT_DIVISOR:",
        "if True:",
    ),
    Mutant(
        "a coordinator that may be fenced returns the offsets that it last knew",
        "kbroker/broker/handlers/offset_fetch.py",
        "if not ctx.services.groups.has_session():",
        "if False:",
        nodes=4,
        storm="consumers",
    ),
    Mutant(
        "a broker that gets a metadata snapshot ignores dynamic configs",
        "kbroker/broker/node/assembly.py",
        "lambda: image.configs",
        "lambda kept=image.configs: kept",
        nodes=3,
    ),
    Mutant(
        "a broker that fetches its metadata again carries out each old state",
        "kbroker/broker/node/publisher.py",
        "self._has_caught_up = False",
        "self._has_caught_up = True",
        nodes=3,
    ),
    Mutant(
        "a controller on an empty volume rises above the epoch of its brokers",
        "controller/raft/leader_handlers.py",
        "        if fetch.offset < 0 or",
        "        if refusal is Refusal.UNKNOWN_LEADER_EPOCH and self._role_state.leader_state:\n"
        "            from .transitions import become_unattached, stand_soon\n"
        "            state, timeouts = self._role_state, self._leader_rules._timeouts\n"
        "            become_unattached(state, timeouts, fetch.epoch, now_ms)\n"
        "            stand_soon(state, timeouts, state.role, now_ms)\n"
        "        if fetch.offset < 0 or",
        nodes=3,
    ),
    Mutant(
        "a voter is added although it does not respond to ApiVersions",
        "controller/voter_changes.py",
        "    if offer is None:\n",
        "    if offer is None and _has_caught_up(context, voter.key):\n"
        "        voters = node.history.latest.with_voter(voter)\n"
        "        return VoterChange(voters, AddRaftVoterResponse())\n"
        "    if offer is None:\n",
        nodes=3,
    ),
    Mutant(
        "after a metadata snapshot, an emptied replica may succeed an emptied leader",
        "controller/state/emptied_replicas.py",
        "if known else candidates",
        "if known else candidates[:1]",
        nodes=4,
        storm="aimed",
    ),
    Mutant(
        "a replica appends to a full segment until its leader epochs are saved",
        "storage/log/unified_log.py",
        "if is_due and active",
        "if is_due and not self.needs_epoch_save and active",
        nodes=4,
        storm="long",
    ),
    Mutant(
        "a leader rolls while the flush of flush.messages is still running",
        "kbroker/broker/partitions/partition.py",
        "needs_flush = flushing is not None and",
        "needs_flush = False and",
    ),
    Mutant(
        "recovery does not index the aborted transactions of a compacted log",
        "storage/loader/recovery.py",
        "            self.producers.complete_transaction(completed, segment.indexes.txn)\n",
        "            self.producers.complete_transaction(completed, segment.indexes.txn)\n"
        "            if segment._config.compacts:\n                segment.indexes.txn.reset()\n",
        nodes=4,
        storm="long",
    ),
    Mutant(
        "a fetch lists only the aborted transactions that end in its own segment",
        "storage/log/reader.py",
        "        if is_complete:\n",
        "        if True:\n",
        nodes=4,
        storm="long",
    ),
    Mutant(
        "a follower needs Describe to learn its leader's log start",
        "kbroker/broker/access_rules/records.py",
        "if request.replica_id >= 0 and",
        "if False and",
        nodes=4,
        storm="long",
    ),
    Mutant(
        "a start does not warn of a lost segment",
        "storage/loader/lost_records.py",
        "        if near:\n",
        "        if False:\n",
        nodes=4,
        storm="long",
    ),
    Mutant(
        "a damaged replica stays eligible",
        "kbroker/broker/node/registration.py",
        "if damaged and request.previous_broker_epoch >= 0:",
        "if False:",
        nodes=4,
        storm="long",
    ),
    Mutant(
        "a gap in one log makes the whole broker count as crashed",
        "storage/loader/clean_shutdown_sizes.py",
        "        return is_complete\n",
        "        return is_complete and not self.damaged\n",
        nodes=4,
        storm="long",
    ),
    Mutant(
        "a share window stays full after its only unfinished record is deleted",
        "kbroker/broker/share_delivery/partition.py",
        "if not (self.window.unsaved or self._running_save):",
        "if False:",
        nodes=4,
        storm="share",
    ),
    Mutant(
        "a share partition forgets its locks when a reassignment keeps the leader",
        "kbroker/broker/share_delivery/partition.py",
        "self.replica.leadership is not self._leadership",
        "self.replica.leader_epoch != self.leader_epoch",
        nodes=4,
        storm="share",
    ),
    Mutant(
        "share state waits for a silent coordinator that is replaced",
        "kbroker/broker/node/channels/broker_channel.py",
        "                on_change()\n",
        "                pass\n",
        nodes=4,
        storm="share",
    ),
    Mutant(
        "a share reset that partly fails is undone for the partitions that confirmed it",
        "kbroker/broker/share_delivery/group_state.py",
        "if each not in failed]",
        "if not failed]",
        nodes=4,
        storm="share",
    ),
    Mutant(
        "a share partition forgets the locked records that the log start passes",
        "kbroker/broker/share_delivery/partition.py",
        "self.window.skip_deleted(",
        "self.window.advance(",
        nodes=4,
        storm="share",
    ),
    Mutant(
        "a producer snapshot keeps only the last batch of each producer",
        "storage/producer/state_entry.py",
        "for batch, timestamp in rows:",
        "for batch, timestamp in rows[-1:]:",
        nodes=3,
    ),
    Mutant(
        "a streams task becomes active while another process still runs it",
        "kbroker/broker/coordinators/group/streams/reconciliation.py",
        " if task not in group.active_tasks",
        "",
        nodes=4,
        storm="streams",
    ),
    Mutant(
        "a streams group assigns a task before its revocation is confirmed",
        "kbroker/broker/coordinators/group/streams/group.py",
        "value.active_tasks + value.active_tasks_pending_revocation",
        "value.active_tasks",
        nodes=4,
        storm="streams",
    ),
    Mutant(
        "a new share partition skips the records that were locked at the last leader",
        "kbroker/broker/share_delivery/window.py",
        "self.extend(first - 1)",
        "self.advance(first)",
        nodes=4,
        storm="share",
    ),
    Mutant(
        "a share acknowledgement succeeds before it is stored",
        "kbroker/broker/share_delivery/partition.py",
        "return self._next_save",
        "return None",
        nodes=4,
        storm="share",
    ),
    Mutant(
        "a share snapshot leaves out the update that caused it",
        "kbroker/broker/coordinators/share/shard.py",
        "state.apply(update)",
        "pass",
        nodes=4,
        storm="share",
    ),
    Mutant(
        "a consumer group assigns a partition before its revocation is confirmed",
        "kbroker/broker/coordinators/group/consumer/group.py",
        "(*value.assigned_partitions, *value.partitions_pending_revocation)",
        "value.assigned_partitions",
        nodes=4,
        storm="consumers",
    ),
    Mutant(
        "the next coordinator of a consumer group starts no sessions",
        "kbroker/broker/coordinators/group/shard.py",
        "        self.dispatch.on_loaded(now)\n",
        "",
        nodes=4,
        storm="consumers",
    ),
    Mutant(
        "the offsets of a live group expire",
        "kbroker/broker/coordinators/group/committed_offsets.py",
        "if group.is_subscribed_to(topic):",
        "if False:",
    ),
    Mutant(
        "a consumer group loses its offsets when it is loaded",
        "kbroker/broker/coordinators/group/shard.py",
        "        self.dispatch.on_loaded(now)\n",
        "        self.dispatch.on_loaded(now)\n        self.offsets._groups.clear()\n",
        nodes=4,
        storm="consumers",
    ),
    Mutant(
        "the offset of a marker is compared with the high watermark of a later epoch",
        "kbroker/broker/coordinators/transaction/marker_writer.py",
        "                written.waiting[key] = wait\n",
        "                class Bare:\n"
        "                    async def result(self, deadline_s, partition=partition, wait=wait):\n"
        "                        if wait.last_offset < partition.high_watermark:\n"
        "                            return ErrorCode.NONE\n"
        "                        late = type(wait)(partition._commits, wait.last_offset)\n"
        "                        return await late.result(deadline_s)\n"
        "                written.waiting[key] = Bare()\n",
        nodes=4,
        storm="aimed",
    ),
    Mutant(
        "a produce with acks=all is acknowledged before its record is on disk",
        "kbroker/broker/handlers/produce.py",
        "if future is not None:",
        "if future is not None and self._request.acks != -1:",
    ),
    Mutant(
        "the high watermark is above what is flushed",
        "kbroker/broker/partitions/partition.py",
        "if self._end_listeners:  # the waiting fetches of followers",
        "self.advance_high_watermark(log.log_end_offset)\n        if self._end_listeners:",
    ),
    Mutant(
        "a fetch reads above the high watermark",
        "kbroker/broker/partitions/partition.py",
        "        return self.high_watermark\n\n    @property\n    def last_stable_offset",
        "        return self.log.log_end_offset\n\n    @property\n    def last_stable_offset",
    ),
    Mutant(
        "producers are forgotten at a restart",
        "storage/producer/state.py",
        "self._load(entries, now_ms)\n            self.map_end_offset",
        "self._load([], now_ms)\n            self.map_end_offset",
    ),
    Mutant(
        "a repeated batch is not recognized",
        "storage/producer/state.py",
        "appended.last_sequence == last_sequence",
        "appended.last_sequence == -2",
    ),
    Mutant(
        "one committed offset in eight is not loaded",
        "kbroker/broker/coordinators/group/replay.py",
        "            self._replay_kept(key, *self._latest.pop(key))\n            yield",
        "            kept = self._latest.pop(key)\n"
        "            if kept[0] % 8:\n                self._replay_kept(key, *kept)\n"
        "            yield",
    ),
    Mutant(
        "a commit is answered before its record is committed",
        "kbroker/broker/coordinators/runtime/driver.py",
        "await last_written.result(deadline_s)",
        "ErrorCode.NONE",
    ),
    Mutant(
        "a flush does not sync the finished segments",
        "storage/disk/flush_plan.py",
        "for file in self.files]",
        "for file in self.files[-1:]]",
        # The simulations flush after each request, so a finished segment is nearly always synced.
        scenario="test_a_flush_across_a_roll_keeps_the_records_of_both_segments_in_a_power_loss",
    ),
    Mutant(
        "the metadata log is not synced before a record counts as committed",
        "kbroker/broker/metadata_log/log.py",
        "self._reserve.spend_on(self._plan.run)",
        "self._plan.is_done = True",
    ),
    Mutant(
        "a new follower cuts its log to its high watermark",
        "kbroker/broker/replication/fetcher.py",
        "            following.is_asked = True\n",
        "            if not following.is_asked:\n"
        "                from kbroker.storage.log.truncation import truncate_to\n"
        "                partition = following.partition\n"
        "                truncate_to(partition.log, partition.high_watermark, 0)\n"
        "            following.is_asked = True\n",
        nodes=3,
    ),
    Mutant(
        "a leader leaves followers out before the controller has taken them out of the ISR",
        "kbroker/broker/partitions/followers.py",
        "        return self._ask_for([each for each in self.isr if each not in removed])",
        "        left = [each for each in self.isr if each not in removed]\n"
        "        self.isr = self._largest_isr = left\n"
        "        return self._ask_for(left)",
        nodes=3,
    ),
    Mutant(
        "who waits for a commit is answered in a later epoch",
        "kbroker/broker/partitions/partition.py",
        "        if not keeps_leading:\n",
        "        if self._commits.error is not None:\n",
        nodes=4,
        storm="aimed",
    ),
    Mutant(
        "a broker gets into an ISR with what it had in an earlier life",
        "controller/state/alter_partition.py",
        "        and replica.broker_epoch in (ANY_EPOCH, broker.epoch)\n",
        "",
        nodes=3,
        scenario="test_a_late_alter_partition_adds_no_replica_that_lost_its_log",
    ),
    Mutant(
        "the high watermark moves with fewer in sync than min.insync.replicas",
        "kbroker/broker/partitions/partition.py",
        "            if self._lacks_replicas(self.followers):\n                return\n",
        "",
        nodes=3,
        scenario="test_below_min_isr_the_high_watermark_stops_and_no_record_is_lost",
    ),
    Mutant(
        "a follower does not learn of producers",
        "storage/log/follower_append.py",
        "completed = producers.update(header, batch, now_ms)",
        "completed = None",
        nodes=3,
    ),
    Mutant(
        "a follower does not check what it fetches",
        "storage/log/follower_append.py",
        "batches(records, check_crc=True, partial_tail=True)",
        "batches(records, check_crc=False, partial_tail=True)",
        nodes=3,
    ),
    Mutant(
        "a follower is read above its high watermark",
        "kbroker/broker/requests/fetch_reader.py",
        "            end_offset = answer.high_watermark\n",
        "            end_offset = answer.high_watermark\n"
        "        if not partition.is_leader:\n"
        "            end_offset = log.log_end_offset\n",
        nodes=3,
    ),
    Mutant(
        "any live replica leads where none is in sync",
        "controller/state/elections.py",
        "        if self._change.election is Election.UNCLEAN:\n",
        "        if True:\n",
        nodes=3,
    ),
    Mutant(
        "a reassignment is over before the new replicas are in sync",
        "controller/state/elections.py",
        "        if not isr or not set(awaited) <= set(isr):\n"
        "            return\n"
        "        self.isr, self.replicas = isr, replicas\n",
        "        self.isr, self.replicas = replicas, replicas\n",
        nodes=5,
    ),
    Mutant(
        "a restarted broker leads before it is registered",
        "kbroker/broker/node/publisher.py",
        "        self._is_registered = is_registered\n",
        "        self._is_registered = lambda: True\n",
        nodes=3,
        scenario="test_a_restarted_coordinator_writes_nothing_in_its_old_leader_epoch",
    ),
    Mutant(
        "one partition of a transaction gets no marker",
        "kbroker/broker/coordinators/transaction/marker_sender.py",
        "            if found is None:\n",
        "            if found is None or key[1] % 2:\n",
    ),
    Mutant(
        "the last stable offset is one too high",
        "kbroker/broker/partitions/partition.py",
        "else min(unstable, self.high_watermark)",
        "else min(unstable + 1, self.high_watermark)",
    ),
    Mutant(
        "the index lacks one aborted transaction in four",
        "storage/log/unified_log.py",
        "if aborted is not None:\n",
        "if aborted is not None and aborted.first_offset % 4:\n",
    ),
    Mutant(
        "offsets of a transaction count before it ends",
        "kbroker/broker/coordinators/group/shard.py",
        "NO_PRODUCER if result.writer is None else result.writer.producer_id",
        "NO_PRODUCER",
    ),
    Mutant(
        "a producer that takes over does not get a new epoch",
        "kbroker/broker/coordinators/transaction/rules.py",
        "return following._replace(producer_epoch=epoch + 1, last_epoch=NO_PRODUCER_EPOCH)",
        "return following._replace(producer_epoch=max(epoch, 0), last_epoch=NO_PRODUCER_EPOCH)",
    ),
    Mutant(
        "a transaction that times out is aborted without a new epoch",
        "kbroker/broker/coordinators/transaction/shard.py",
        "        following = rules.fenced(current, version, new_producer_id, now.wall_ms)\n",
        "        following = rules.fenced(current, version, new_producer_id, now.wall_ms)\n"
        "        if self.is_overdue(transactional_id, now):\n"
        "            following = current._replace(state=State.PREPARE_ABORT, client_version=0)\n",
    ),
    Mutant(
        "a change of the metadata is answered before its record is committed",
        "controller/controller.py",
        "await self._applier.wait_applied(self._driver.end_offset - 1)\n        return response",
        "return response",
        nodes=None,
    ),
    Mutant(
        "a snapshot lacks which producer ids were given out",
        "controller/snapshot.py",
        "if image.next_producer_id > 0:",
        "if image.next_producer_id < 0:",
        nodes=None,
    ),
]

# These are left to a quick deterministic test, whose path is the `scenario`.
OF_DIRECTED_TESTS = [
    Mutant(
        "the copy of a compacted log goes on under a leader that has compacted further",
        "kbroker/broker/replication/fetcher.py",
        "if records and begins_copy(partition):",
        "if False:",
        scenario="tests/kbroker/broker/node/test_compacted_copies.py",
    ),
    Mutant(
        "a replica that was removed and added in its absence keeps its compacted log",
        "kbroker/broker/replication/unfinished_copies.py",
        "(partition.is_being_added and log.config.compacts)",
        "False",
        scenario="tests/kbroker/broker/node/test_compacted_copies.py",
    ),
    Mutant(
        # Only Apache Kafka and earlier releases compact the first batch of an epoch away.
        "recovery rebuilds the leader epochs from the surviving batches",
        "storage/log/epoch_rebuild.py",
        "if each[1] >= from_offset)",
        "if False)",
        scenario="tests/storage/loader/test_recovery.py",
    ),
    Mutant(
        "a broker follows a controller that has lost committed metadata",
        "controller/raft/leader_check.py",
        "if reply.conflicts:",
        "if False:",
        scenario="tests/kbroker/broker/node/test_restored_controller.py",
    ),
    Mutant(
        "a new kept cluster has min.insync.replicas=1",  # simulated nodes have no launcher
        "kbroker/local/settings.py",
        "config.default_replication_factor == 1 else 2",
        "config.default_replication_factor == 1 else 1",
        scenario="tests/kbroker/cli/test_cluster_start.py",
    ),
    Mutant(
        "each partition that joins a transaction resets its start time",
        "kbroker/broker/coordinators/transaction/rules.py",
        "current.started_ms if is_open else now_ms",
        "now_ms",
        scenario="tests/kbroker/broker/coordinators/transaction/test_shard.py",
    ),
    Mutant(
        "a record from before a decision proves that the coordinator is not replaced",
        "kbroker/broker/coordinators/transaction/coordinator.py",
        "if not partition.replica.is_replicated:",
        "if True:",
        scenario="tests/kbroker/broker/node/test_deposed_coordinator.py",
    ),
    Mutant(
        "share state is pruned before the snapshot that replaces it is committed",
        "kbroker/broker/coordinators/share/coordinator.py",
        "if await self._runtime.wait_committed(partition, partition.replica.log_end_future()):",
        "if False:",
        scenario="tests/kbroker/broker/share_delivery/test_cluster.py",
    ),
    Mutant(
        "a share group takes `latest` from a new leader's trailing high watermark",
        "kbroker/broker/share_delivery/partition.py",
        "while self.replica.is_behind:",
        "while False:",
        scenario="tests/kbroker/broker/share_delivery/test_cluster.py",
    ),
    Mutant(
        "revoking a standby task starts no rebalance timer",
        "kbroker/broker/coordinators/group/streams/rules.py",
        " or current.standby_tasks_pending_revocation:",
        ":",
        scenario="tests/kbroker/broker/coordinators/group/streams/test_rules.py",
    ),
    Mutant(
        "a cleanly closed log that begins anew warns about lost records",
        "storage/log/truncation.py",
        "    producers = log.producers  # loaded while the segment is there\n"
        "    log.segments.remove(segment)\n",
        "    log.segments.remove(segment)\n    producers = log.producers\n",
        scenario="tests/storage/log/test_truncation.py",
    ),
    Mutant(
        "a streams group does not repeat an assignment whose response was lost",
        "kbroker/broker/coordinators/group/streams/heartbeat.py",
        " or has_missed_tasks:",
        ":",
        scenario="tests/kbroker/broker/coordinators/group/streams/test_rules.py",
    ),
    Mutant(
        "a consumer group tells an epoch before its record is committed",
        "kbroker/broker/coordinators/group/coordinator.py",
        "self._when_committed(partition, result.response, failed)",
        "result.response",
        scenario="tests/kbroker/broker/coordinators/group/consumer/test_commit_waits.py",
    ),
    Mutant(
        "the cleaner goes up to the high watermark instead of the last stable offset",
        "kbroker/broker/log_dirs/cleaner.py",
        "min(partition.last_stable_offset, limit)",
        "min(partition.high_watermark, limit)",
        scenario="tests/kbroker/broker/log_dirs/test_cleaner_transactions.py",
    ),
    Mutant(
        "the cleaner acts on the unreplicated markers below a loaded snapshot",
        "kbroker/broker/log_dirs/cleaner.py",
        "partition.high_watermark < partition.log.producers.loaded_markers_end_offset",
        "False",
        scenario="tests/kbroker/broker/node/test_replica_comparison.py",
    ),
    Mutant(
        "a partition keeps its waiters when leadership returns after skipped epochs",
        "kbroker/broker/partitions/partition.py",
        "        if not keeps_leading:\n",
        "        if not (led and leads):\n",
        scenario="tests/kbroker/broker/partitions/test_waits.py",
    ),
    Mutant(
        "markers always have coordinator epoch 0",
        "kbroker/broker/coordinators/transaction/marker_sender.py",
        "self.partition.leader_epoch,",
        "0,",
        scenario="tests/kbroker/broker/node/test_marker_epochs.py",
    ),
]

OF_CLEANINGS = [
    Mutant(
        "a tombstone is dropped early",
        "storage/cleaner/batch_filter.py",
        "self._latest, keeps_tombstones",
        "self._latest, False",
    ),
    Mutant(
        "a record stays in spite of a newer one",
        "storage/cleaner/batch_filter.py",
        "data, count, base_offset, end_offset,",
        "data, count, base_offset + 1, end_offset + 1,",
    ),
    Mutant(
        "the last record of a key is dropped",
        "storage/cleaner/batch_filter.py",
        "range(header.base_offset, header.next_offset)",
        "range(header.base_offset, header.last_offset)",
    ),
    Mutant(
        "a cleaning loses what is known of producers",
        "storage/cleaner/batch_filter.py",
        "header.next_offset == self._high_watermark or self._is_last_of_producer(header)",
        "header.next_offset == self._high_watermark",
    ),
]


@contextmanager
def broken(mutant: Mutant) -> Iterator[str]:
    """Yield a temporary copy of the product and its simulator with the mutant applied."""
    with tempfile.TemporaryDirectory() as directory:
        for name in COPIED:
            source, target = ROOT / name, Path(directory) / name
            target.parent.mkdir(parents=True, exist_ok=True)
            if source.is_dir():
                # With Python's bytecode, only the changed file is compiled again. That of pytest
                # would name the original's files.
                ignored = shutil.ignore_patterns("*-pytest-*.pyc")
                shutil.copytree(source, target, symlinks=True, ignore=ignored)
            else:
                shutil.copy(source, target)
        path = Path(directory) / mutant.file
        text = path.read_text("utf-8")
        assert text.count(mutant.old) == 1, f"{mutant.file} has changed: {mutant.name}"
        path.write_text(text.replace(mutant.old, mutant.new), "utf-8")
        yield directory


def storms(mutant: Mutant, seeds: int) -> Found:
    """Return how many seeds it takes to find the mutant, and the failure."""
    with broken(mutant) as directory:
        command = [sys.executable, "-m", "tests.sim.storm", f"--seeds={seeds}", "--first"]
        command.append("--quorum" if mutant.nodes is None else f"--nodes={mutant.nodes}")
        if mutant.storm:
            command.append(f"--{mutant.storm}")
        said = subprocess.run(command, cwd=directory, capture_output=True, text=True)
    refuse_stale(mutant, said.stdout)
    found = FOUND.search(said.stdout)
    if found is None and said.returncode:
        raise RuntimeError(f"{mutant.name}: {said.stderr[-2000:]}")
    return None if found is None else (int(found[1]), found[2])


def directed_test(mutant: Mutant, seeds_tried: str) -> Found:
    if mutant.scenario is None:
        return None
    files = [
        f"{SCENARIOS}/{path.name}"
        for path in sorted((ROOT / SCENARIOS).glob("test_*.py"))
        if mutant.scenario in path.read_text("utf-8")
    ]
    assert files, f"no file has {mutant.scenario}"
    failed = _first_failure(mutant, *files, "-k", mutant.scenario)
    return (seeds_tried, failed[1]) if failed else None


def storms_first(mutant: Mutant, seeds: int) -> Found:
    return storms(mutant, seeds) or directed_test(mutant, f"not in {seeds}")


def directed_test_first(mutant: Mutant, seeds: int) -> Found:
    return directed_test(mutant, "none tried") or storms(mutant, seeds)


def cleanings(mutant: Mutant, seeds: int) -> Found:
    return _first_failure(mutant, CLEANINGS, KBROKER_CLEANING_SEEDS=str(seeds))


def _first_failure(mutant: Mutant, *tests: str, **variables: str) -> Found:
    """Run tests against the mutant. Return how many ran, and the one that failed."""
    with broken(mutant) as directory:
        command = [sys.executable, "-m", "pytest", "-x", "-q", "-p", "no:cacheprovider", *tests]
        command += ["-m", "full or not full"]  # a directed test may need any of its seeds
        environment = {**os.environ, **variables, "PYTHONPATH": directory}
        said = subprocess.run(
            command, cwd=directory, env=environment, capture_output=True, text=True
        )
    refuse_stale(mutant, said.stdout)
    found = FAILED.search(said.stdout)
    if found is None and said.returncode:
        raise RuntimeError(f"{mutant.name}: {said.stdout[-2000:]}{said.stderr[-2000:]}")
    return None if found is None else (int(found[2] or 0) + 1, found[1])


def refuse_stale(mutant: Mutant, output: str) -> None:
    """Raise RuntimeError if the output shows that the replacement no longer fits the code."""
    if stale := STALE.search(output):
        raise RuntimeError(f"{mutant.name}: it no longer applies: {stale[0]}")


def all_mutants(
    seeds: int, search: Callable[[Mutant, int], Found] = storms_first
) -> Iterator[tuple[str, str, Callable[[], Found]]]:
    """Yield each mutant's name, where it is searched for, and the function that searches."""
    for mutant in MUTANTS:
        where = {1: "one node", None: "a quorum"}.get(mutant.nodes, f"{mutant.nodes} nodes")
        yield mutant.name, where, partial(search, mutant, seeds)
    for mutant in OF_DIRECTED_TESTS:
        assert mutant.scenario is not None
        yield mutant.name, "a directed test", partial(_first_failure, mutant, mutant.scenario)
    for mutant in OF_CLEANINGS:
        yield mutant.name, "cleanings", partial(cleanings, mutant, seeds)
    for each in OF_THE_QUORUM:
        yield each.name, "Raft", partial(storms_to_find, each, max(seeds, RAFT_SEEDS))


@pytest.mark.parametrize(
    "search",
    [pytest.param(search, id=name) for name, _, search in all_mutants(SEEDS, directed_test_first)],
)
def test_a_mutant_is_found(search: Callable[[], Found]) -> None:
    found = search()
    assert found is not None, "the mutant survived"
    print("seeds: {}; seen: {}".format(*found))  # pytest -rP shows it


def main() -> int:
    """Print the table, and return 0 if every mutant was found."""
    parser = argparse.ArgumentParser(prog="python -m tests.sim.mutants", description=__doc__)
    parser.add_argument("--seeds", type=int, default=SEEDS, help=f"at most so many each; {SEEDS}")
    parser.add_argument("words", nargs="*", help="only those whose name has one of these")
    options = parser.parse_args()
    missed = 0
    print("| broken on purpose | storms over | seeds | seen |\n|---|---|---|---|", flush=True)
    for name, where, look in all_mutants(options.seeds):
        if not options.words or any(word in name for word in options.words):
            seeds, seen = look() or ("", "**not found**")
            missed += not seeds
            seen = seen.replace("|", "/")
            print(f"| {name} | {where} | {seeds} | {seen[:SHOWN]} |", flush=True)
    return min(missed, 1)


if __name__ == "__main__":
    sys.exit(main())
