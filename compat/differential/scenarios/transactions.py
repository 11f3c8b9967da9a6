"""Transactions: each of their APIs at each version, in each state that a transaction can be in."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.classic_members import await_coordinator, probe_commit
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.group_offsets import fetch as fetch_offsets
from kbroker.compat.differential.topic_requests import (
    NO_SUCH_ID,
    Topic,
    batch,
    make_topic,
    produce_request,
)
from kbroker.compat.differential.transactional_producer import (
    Producer,
    await_transactions,
    commit_request,
)
from kbroker.compat.kit.producers import BROKERS_ADD_VERSION
from kbroker.compat.marks import Harmless, Needs, Newer, Sees, Unsent
from kbroker.compat.placing import TRANSACTION
from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from kbroker.wire.messages.add_partitions_to_txn import AddPartitionsToTxnRequest
from kbroker.wire.messages.describe_transactions import DescribeTransactionsRequest
from kbroker.wire.messages.end_txn import EndTxnRequest
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
from kbroker.wire.messages.list_transactions import ListTransactionsRequest
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest
from kbroker.wire.messages.produce import ProduceRequest
from kbroker.wire.messages.txn_offset_commit import TxnOffsetCommitRequest
from kbroker.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
)

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.compat.differential.peer import Peer

MARKS = [Needs.TRANSACTION_LEVEL]
TRANSACTIONS_SINCE = 3  # of Produce
ADDS_SINCE = 12  # of Produce
ADDS_GROUP_SINCE = 5  # of TxnOffsetCommit
APIS = (
    InitProducerIdRequest,
    AddPartitionsToTxnRequest,
    AddOffsetsToTxnRequest,
    EndTxnRequest,
    TxnOffsetCommitRequest,
)


@scenario(*APIS)
def producers(peer: Peer) -> None:
    """Initialize producers, and compare their epochs and fencing."""
    await_transactions(peer)
    for version in peer.shared(InitProducerIdRequest):
        v = f"v{version} "
        one = Producer(peer, peer.coordinated(f"init-{version}", TRANSACTION))
        for timeout_ms in (0, -1, 900_001, 2**31 - 1, 900_000):
            peer.probe(f"{v}timeout {timeout_ms}", one.init_request(timeout_ms), version)
        one.init()
        one.describe(v + "described")
        if version >= 3:
            for step, producer in (
                ("as itself", (one.id, one.epoch)),
                ("as itself again", (one.id, one.epoch)),
                ("an old epoch", (one.id, 0)),
                ("a later epoch", (one.id, 99)),
                ("another", (one.id + 1_000_000, 0)),
                ("no epoch", (one.id, -1)),
            ):
                peer.probe(v + step, one.init_request(producer=producer), version)
                if producer[1] == 99:
                    peer.mark(Unsent.LATER_EPOCH)
    for version in peer.shared(InitProducerIdRequest):
        hasty = Producer(peer, peer.coordinated(f"hasty-{version}", TRANSACTION))
        peer.probe(f"v{version} timeout 1", hasty.init_request(1), version)
        peer.mark(Sees.OTHER_BROKERS)  # Kafka gives the replicas of its state no longer than that


@scenario(*APIS, ProduceRequest)
def partitions(peer: Peer) -> None:
    """Add partitions to transactions, as producers and as brokers do."""
    await_transactions(peer)
    topic = make_topic(peer, "added", 3)
    for version in peer.shared(AddPartitionsToTxnRequest):
        v = f"v{version} "
        one = Producer.new(peer, f"adds-{version}")
        stranger = Producer(peer, peer.coordinated("stranger", TRANSACTION), one.id, one.epoch)
        nameless = Producer(peer, "", one.id, one.epoch)
        other = Producer(peer, one.name, one.id + 1_000_000, one.epoch)
        here, missing = {topic.name: [0]}, {topic.name: [1, 9], peer.name("missing"): [0]}
        for step, who, wanted, epoch in (
            ("first", one, here, None),
            ("again", one, here, None),
            ("more", one, {topic.name: [1, 2]}, None),
            ("missing", one, missing, None),
            ("none", one, {}, None),
            ("an old epoch", one, here, one.epoch - 1),
            ("a later epoch", one, here, one.epoch + 1),
            ("another id", other, here, None),
            ("nobody's", stranger, here, None),
            ("no name", nameless, here, None),
        ):
            peer.probe(v + step, who.add_request(version, wanted, epoch=epoch), version)
            if who is stranger or epoch == one.epoch + 1:
                peer.mark(Unsent.OTHERS_PRODUCER if who is stranger else Unsent.LATER_EPOCH)
            if version >= BROKERS_ADD_VERSION:
                asked = who.add_request(version, wanted, epoch=epoch, verify=True)
                peer.probe(f"{v}{step}: verified", asked, version)
        one.describe(v + "described")
        if version >= BROKERS_ADD_VERSION:
            fresh = Producer.new(peer, f"fresh-{version}")
            asked = fresh.add_request(version, here, verify=True)
            peer.probe(v + "verified, not added", asked, version)
            several = one.add_request(version, here)
            several.transactions += fresh.add_request(version, missing).transactions
            peer.probe(v + "several", several, version)


@scenario(*APIS, ProduceRequest)
def records(peer: Peer) -> None:
    """Produce transactional batches, valid and invalid."""
    await_transactions(peer)
    for version in peer.shared(ProduceRequest, first=TRANSACTIONS_SINCE):
        v = f"v{version} "
        topic = make_topic(peer, f"sent-{version}")
        one = Producer.new(peer, f"sends-{version}")
        one.send(v + "not added", topic, version)
        peer.mark(Newer.VERIFICATION)
        if version < ADDS_SINCE:
            one.add(topic, 0)
        one.send(v + "first", topic, version)
        peer.mark(Newer.VERIFICATION)  # without it, this repeats the batch before
        one.send(v + "first again", topic, version)
        one.send(v + "gap", topic, version, 7)
        one.send(v + "second", topic, version, 1)
        one.describe(v + "described")
        old = one.epoch
        one.init()
        now, one.epoch = one.epoch, old
        one.send(v + "fenced", topic, version, 2)
        one.epoch = now
        nameless = batch(peer, b"v", producer=(one.id, now, 0), is_transactional=True)
        peer.probe(v + "no name", produce_request(topic, nameless, version=version), version)


@scenario(*APIS, ProduceRequest)
def ends(peer: Peer) -> None:
    """Commit and abort in every state of a transaction."""
    await_transactions(peer)
    for version in peer.shared(EndTxnRequest):
        topic = make_topic(peer, f"ended-{version}")
        for committed in (True, False):
            v = f"v{version} {'commit' if committed else 'abort'} "
            one = Producer.new(peer, f"ends-{version}-{committed}")
            one.end(v + "of nothing", version, committed=committed)
            if not committed:
                peer.mark(Harmless.EMPTY_TRANSACTION)
            one.add(topic, 0)
            for step, epoch in (("old", one.epoch - 1), ("later", one.epoch + 1)):
                asked = one.end_request(committed=committed, epoch=epoch)
                peer.probe(f"{v}{step} epoch", asked, version)
                if epoch > one.epoch:
                    peer.mark(Unsent.LATER_EPOCH)
            before = one.id, one.epoch
            one.end(v + "of one partition", version, committed=committed)
            one.describe(v + "described")
            one.id, one.epoch = before
            one.end(v + "again", version, committed=committed)
            one.id, one.epoch = before
            one.end(v + "otherwise", version, committed=not committed)
        nobody = Producer(peer, peer.coordinated("nobody", TRANSACTION), 5, 0)
        peer.probe(f"v{version} nobody's", nobody.end_request(committed=True), version)
        nameless = Producer(peer, "", 5, 0)
        peer.probe(f"v{version} no name", nameless.end_request(committed=True), version)


@scenario(*APIS, OffsetFetchRequest)
def offsets(peer: Peer) -> None:
    """Commit offsets in transactions, and fetch them before and after the end."""
    await_transactions(peer)
    topic = make_topic(peer, "positions", 2)
    missing = Topic(peer.name("missing"), NO_SUCH_ID, 1)
    for version in peer.shared(AddOffsetsToTxnRequest):
        one = Producer.new(peer, f"group-{version}")
        group = peer.coordinated(f"added-{version}")
        await_coordinator(peer, group)
        for step, producer_id, epoch in (
            ("added", one.id, one.epoch),
            ("added again", one.id, one.epoch),
            ("old epoch", one.id, one.epoch - 1),
            ("another id", one.id + 1_000_000, one.epoch),
        ):
            asked = Producer(peer, one.name, producer_id, epoch).add_group_request(group)
            peer.probe(f"v{version} group {step}", asked, version)
    for version in peer.shared(TxnOffsetCommitRequest):
        v = f"v{version} "
        one = Producer.new(peer, f"commits-{version}")
        group = peer.coordinated(f"committed-{version}")
        await_coordinator(peer, group)
        peer.probe(v + "not added", commit_request(one, group, topic, {0: 3}), version)
        peer.mark(Newer.VERIFICATION)
        if version < ADDS_GROUP_SINCE:
            peer.probe(v + "group added #to-commit", one.add_group_request(group), 3)
        for step, request in (
            ("committed", commit_request(one, group, topic, {0: 5, 1: 6})),
            ("missing partition", commit_request(one, group, topic, {0: 7, 9: 1})),
            ("missing topic", commit_request(one, group, missing, {0: 7})),
            ("long metadata", commit_request(one, group, topic, {0: 8}, metadata="x" * 4097)),
            ("no group", commit_request(one, "", topic, {0: 8})),
        ):
            probe_commit(peer, v + step, request, version)
        if version >= 3:
            stray = commit_request(one, group, topic, {0: 9}, generation=4, member="nobody")
            peer.probe(v + "a member of none", stray, version)
        found = fetch_offsets(9, group, [(topic, [0, 1])])
        peer.probe(v + "pending", found, 9)
        found.require_stable = True
        peer.probe(v + "pending, stable asked", found, 9)
        one.end(v + "end", 4)
        peer.probe(v + "ended", found, 9)


@scenario(*APIS, WriteTxnMarkersRequest, ProduceRequest)
def markers(peer: Peer) -> None:
    """Write markers directly, as an administrator does to abort a hanging transaction."""
    await_transactions(peer)
    for version in peer.shared(WriteTxnMarkersRequest):
        v = f"v{version} "
        topic = make_topic(peer, f"marked-{version}", 2)
        one = Producer.new(peer, f"marks-{version}")
        one.init()  # so that there is an older epoch
        one.add(topic, 0)
        one.send(v + "sent", topic, 11)

        def marker(
            epoch: int,
            wanted: Mapping[str, Sequence[int]],
            *,
            coordinator_epoch: int = 0,
            of: Producer = one,
            transaction_version: int = 0,
        ) -> WritableTxnMarker:
            return WritableTxnMarker(
                producer_id=of.id,
                producer_epoch=epoch,
                transaction_result=False,
                coordinator_epoch=coordinator_epoch,
                transaction_version=transaction_version,
                topics=[
                    WritableTxnMarkerTopic(name=name, partition_indexes=list(indexes))
                    for name, indexes in wanted.items()
                ],
            )

        here = {topic.name: [0]}
        gone = {topic.name: [1, 9], peer.name("missing"): [0]}
        for step, found in (
            ("none", []),
            ("an old epoch", [marker(one.epoch - 1, here)]),
            ("missing partitions", [marker(one.epoch, gone)]),
            ("aborted", [marker(one.epoch, here, coordinator_epoch=5)]),
            ("again", [marker(one.epoch, here, coordinator_epoch=5)]),
            ("an old coordinator", [marker(one.epoch, here, coordinator_epoch=4)]),
            ("two", [marker(one.epoch, here, coordinator_epoch=6), marker(one.epoch, gone)]),
        ):
            peer.probe(v + step, WriteTxnMarkersRequest(markers=found), version)


@scenario(*APIS, ListTransactionsRequest, DescribeTransactionsRequest)
def listed(peer: Peer) -> None:
    """List and describe the scenario's own transactions, filtered by producer id."""
    await_transactions(peer)
    topic = make_topic(peer, "listed")
    quiet, busy = (Producer.new(peer, name) for name in ("quiet", "busy"))
    busy.add(topic, 0)
    ids = [quiet.id, busy.id]
    for producer in (quiet, busy):
        producer.describe(f"described: {producer.name}")
    for version in peer.shared(ListTransactionsRequest):
        asked: list[tuple[str, dict[str, object]]] = [
            ("all", {}),
            ("ongoing", {"state_filters": ["Ongoing"]}),
            ("unknown states", {"state_filters": ["Nope", "ongoing", "Empty"]}),
        ]
        if version >= 1:
            asked += [
                (f"open for {duration} ms", {"duration_filter": duration})
                for duration in (0, 600_000, -5)
            ]
        if version >= 2:
            patterns = ("", ".*quiet", "quiet", "(", "a{2000}", r"\Q" + quiet.name + r"\E", None)
            asked += [(f"pattern {one}", {"transactional_id_pattern": one}) for one in patterns]
        for step, filters in asked:
            request = ListTransactionsRequest(producer_id_filters=ids, **filters)  # type: ignore[arg-type]
            peer.probe(f"v{version} {step}", request, version)
    missing = DescribeTransactionsRequest([busy.name, peer.coordinated("missing", TRANSACTION), ""])
    peer.probe("described: one, a missing one and no name", missing, 0)
