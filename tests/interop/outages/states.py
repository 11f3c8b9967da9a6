"""The unhealthy states of a cluster of three nodes, each with the evidence that it holds.

The first replica of each list leads. The input always stays healthy, so that records keep arriving.
"""

import errno
import os
import shutil
import signal
from contextlib import suppress
from typing import ClassVar

import pytest

from kbroker.compat.behaviour.topic_requests import describe, produce
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import comes_to, until
from kbroker.controller.topic_names import CLUSTER_METADATA, CONSUMER_OFFSETS, TRANSACTION_STATE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages import describe_quorum
from kbroker.wire.messages.offset_commit import OffsetCommitResponse
from tests.interop.tmpfs import tmpfs
from tests.kit.unguarded import connect_unguarded

from .slow_readers import SlowReader
from .workers import INPUT, STARTING, Subscriber

PROBE = "probe"  # a topic that is placed like the outputs, and a group
# No node is fenced or leaves an ISR by itself, however long a state lasts or a busy machine takes.
PATIENT = {"broker.session.timeout.ms": "900000", "replica.lag.time.max.ms": "900000"}


class State:
    name = ""
    settings = PATIENT
    coordinators = inputs = outputs = (1, 2, 3)  # the replicas of each kind of topic
    # The nodes that clients are told of. A client that happens to ask a frozen node for metadata
    # waits for a timeout on either broker, which would make the outcomes random.
    visible = (1, 2, 3)
    # Faults that Apache Kafka's logs show to be left to chance there, by the worker's name.
    by_chance: ClassVar = {}

    def __init__(self, cluster):
        self.nodes = {node.id: node for node in cluster}
        self.input_topics = {INPUT: (1, self.inputs)}  # with the partitions and their replicas

    def before_start(self, stack, workers):
        """Change the nodes or the workers before they start. `stack` ends after the nodes."""

    def prepare(self):
        """Write what the state needs, once the topics exist."""

    def begin(self):
        raise NotImplementedError

    def check(self):
        """Fail unless the state holds."""
        raise NotImplementedError

    def end(self):
        raise NotImplementedError

    def faults(self):
        """Return what has gone wrong for the state's own clients, by their name."""
        return {}

    def raw(self, node_id):
        return connect_unguarded(self.nodes[node_id].host, self.nodes[node_id].port)

    def isrs(self, *topics):
        """Return the different ISRs of the topics' partitions, as node 1 knows them."""
        with self.raw(1) as raw:
            described = [describe(raw, topic) for topic in topics]
        return {tuple(sorted(each.isr_nodes)) for topic in described for each in topic.partitions}


class Frozen(State):
    """The nodes that are not visible are frozen."""

    def begin(self):
        self._signal(signal.SIGSTOP)

    def check(self):
        for node in self._frozen():
            assert os.waitid(os.P_PID, node.pid, os.WSTOPPED | os.WNOHANG | os.WNOWAIT), node.name

    def end(self):
        self._signal(signal.SIGCONT)

    def _frozen(self):
        return [node for node in self.nodes.values() if node.id not in self.visible]

    def _signal(self, number):
        for node in self._frozen():
            node.send(number)
            if number == signal.SIGSTOP:
                os.waitid(os.P_PID, node.pid, os.WSTOPPED | os.WNOWAIT)


class FrozenFollower(Frozen):
    """Node 3 only follows the coordinators' partitions, and stays in their ISRs."""

    name = "frozen-follower"
    inputs = outputs = visible = (1, 2)

    def check(self):
        super().check()
        assert self.isrs(CONSUMER_OFFSETS, TRANSACTION_STATE) == {(1, 2, 3)}


class NoQuorum(Frozen):
    """Node 1 has every partition to itself, but no controller leads."""

    name = "no-quorum"
    coordinators = inputs = outputs = visible = (1,)

    def begin(self):
        super().begin()
        until(lambda: not self._leads(), "node 1 to resign")

    def check(self):
        super().check()
        assert not self._leads()

    def _leads(self):
        partition = describe_quorum.DescribeQuorumRequestPartitionData(partition_index=0)
        topic = describe_quorum.DescribeQuorumRequestTopicData(
            topic_name=CLUSTER_METADATA, partitions=[partition]
        )
        request = describe_quorum.DescribeQuorumRequest(topics=[topic])
        with connect_unguarded(self.nodes[1].host, self.nodes[1].controller_port) as raw:
            response = raw.ask(request, 1, describe_quorum.DescribeQuorumResponse)
        return response.topics[0].partitions[0].error_code != ErrorCode.NOT_LEADER_OR_FOLLOWER


class TooFewReplicas(State):
    """Node 3 is stopped, which leaves one replica in sync where two are needed."""

    name = "too-few-replicas"
    # A restarted node may have to wait for its last session to expire.
    settings = PATIENT | {"broker.session.timeout.ms": "20000"}
    coordinators = outputs = (1, 3)
    inputs = visible = (1, 2)
    # Its retried commits are stored out of order, and its session expires. The last commit decides.
    by_chance: ClassVar = {"librdkafka subscribe working": {"repeats"}}

    def begin(self):
        self.nodes[3].stop()
        until(self._has_shrunk)

    def check(self):
        assert self._has_shrunk()
        with self.raw(1) as raw:
            assert produce(raw, PROBE, batch(b"")).error_code == ErrorCode.NOT_ENOUGH_REPLICAS

    def end(self):
        self.nodes[3].start()

    def _has_shrunk(self):
        return self.isrs(CONSUMER_OFFSETS, TRANSACTION_STATE, PROBE) == {(1,)}


class FullDisk(State):
    """The disk of node 1, which leads all but the input, is full. Apache Kafka exits then."""

    name = "full-disk"
    settings = {"broker.session.timeout.ms": "12000"}  # noqa: RUF012
    inputs = (2, 3)
    DISK_BYTES = 64 << 20
    FREE_BYTES_MAX = 256 << 10  # a broker may free a little, as by replacing a file

    def before_start(self, stack, workers):
        self._disk = stack.enter_context(tmpfs(self.nodes[1].data, f"size={self.DISK_BYTES}"))

    def begin(self):
        with pytest.raises(OSError, check=lambda error: error.errno == errno.ENOSPC):
            (self._disk / "filler").write_bytes(bytes(self.DISK_BYTES))
        with suppress(OSError), self.raw(1) as raw:  # the broker may exit without a response
            assert produce(raw, PROBE, batch(bytes(2 * self.FREE_BYTES_MAX)), acks=1).error_code
        # A client that starts during the move is in a race on either broker.
        until(self._has_given_up)

    def _has_given_up(self):
        try:
            with self.raw(1) as raw:
                described = [describe(raw, name) for name in (CONSUMER_OFFSETS, TRANSACTION_STATE)]
        except OSError:
            return not self.nodes[1].running
        return all(each.leader_id != 1 for topic in described for each in topic.partitions)

    def check(self):
        assert shutil.disk_usage(self._disk).free <= self.FREE_BYTES_MAX

    def end(self):
        (self._disk / "filler").unlink()
        if not self.nodes[1].running:
            self.nodes[1].start()


class SlowReaders(State):
    """Six tools slowly read 12 MB of offsets each. Starting consumers have 1,100 partitions."""

    name = "slow-readers"
    WIDE, PARTITIONS, METADATA_BYTES, READERS = "wide", 1100, 11_000, 6
    settings = PATIENT | {"offset.metadata.max.bytes": str(METADATA_BYTES)}
    coordinators = inputs = outputs = (1, 2)

    def before_start(self, stack, workers):
        self._stack, self._readers = stack, []
        # On a node of its own, because its fetches take much CPU time, which is not the subject.
        self.input_topics[self.WIDE] = self.PARTITIONS, (3,)
        for worker in workers:
            # aiokafka asks for one partition's offset at a time, so its responses stay small.
            is_wide = isinstance(worker, Subscriber) and worker.library_name != "aiokafka"
            if is_wide and worker.phase == STARTING:
                worker.input, worker.input_partitions = self.WIDE, self.PARTITIONS

    def prepare(self):
        with self.raw(1) as raw:
            for first in range(0, self.PARTITIONS, 50):  # a commit must fit in one batch
                offsets = dict.fromkeys(range(first, first + 50), 0)
                metadata = "m" * self.METADATA_BYTES
                commit_all(raw, request_for.commit(PROBE, self.WIDE, offsets, metadata=metadata))

    def begin(self):
        request = request_for.committed_offsets(PROBE)
        for _ in range(self.READERS):
            self._readers.append(self._stack.enter_context(SlowReader(self.nodes[1], request, 9)))
            assert self._readers[-1].size_bytes > self.PARTITIONS * self.METADATA_BYTES

    def check(self):
        assert not any(reader.has_finished for reader in self._readers)

    def end(self):
        for reader in self._readers:
            reader.finish()

    def faults(self):
        is_cut_off = any(reader.is_cut_off for reader in self._readers)
        return {"tool read working": {"gives-up"} if is_cut_off else set()}


def commit_all(raw, request):
    """Repeat an OffsetCommit request for one topic until no partition has an error."""

    def codes():
        (topic,) = raw.ask(request, 9, OffsetCommitResponse).topics
        return {each.error_code for each in topic.partitions}

    comes_to(codes, {ErrorCode.NONE}, interval_s=0.2)


STATES = {
    each.name: each for each in (FrozenFollower, TooFewReplicas, NoQuorum, FullDisk, SlowReaders)
}
