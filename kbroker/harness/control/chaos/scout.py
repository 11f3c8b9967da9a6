"""Runs beside a broker, and asks the test hub which client requests should get a fault."""

from typing import TYPE_CHECKING, Any, Final

from kbroker.harness.control.acknowledgements import SHARE_APIS, ranges_in
from kbroker.harness.control.calls import HubCalls, ask_hub
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.rules import READ_REPLICA_VERSION, FaultRule
from kbroker.harness.control.targets import topic_of
from kbroker.storage.record.batch import HEADER, MAGIC, MAGIC_AT, BatchHeader
from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.end_txn import EndTxnRequest
from kbroker.wire.messages.fetch import FetchRequest
from kbroker.wire.messages.list_offsets import ListOffsetsRequest
from kbroker.wire.messages.offset_fetch import OffsetFetchRequestGroup
from kbroker.wire.messages.offset_for_leader_epoch import OffsetForLeaderEpochRequest
from kbroker.wire.messages.produce import ProduceRequest

from .facts import Facts
from .repertoire import REPERTOIRES

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.requests.services import RequestContext, Services
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.harness.control.link import Call
    from kbroker.harness.control.targets import Target
    from kbroker.wire.message import Message

    from .facts import Offsets

LATEST: Final = -1  # as the timestamp in ListOffsets
_BEYOND_CHAOS: Final = (
    *("Metadata", "FindCoordinator", "LeaveGroup", "OffsetForLeaderEpoch", *SHARE_APIS),
    *("CreateTopics", "CreatePartitions", "AlterConfigs", "IncrementalAlterConfigs"),
    *("DeleteRecords", "DescribeConfigs", "DescribeTopicPartitions", "DescribeProducers"),
    *("DescribeGroups", "ConsumerGroupDescribe", "DescribeTransactions"),
    *("DescribeCluster", "ListGroups", "ListTransactions"),
)
# The versions from which these can get THROTTLING_QUOTA_EXCEEDED (KIP-599).
_QUOTA_ERROR_SINCE: Final = {"CreateTopics": 6, "CreatePartitions": 3}


class Scout:
    def __init__(
        self, call_hub: Call, has_member: Callable[[ConnectionInfo], bool], *, is_thorough: bool
    ) -> None:
        """Set `is_thorough` to tell the test hub about more APIs, in more detail, for drills."""
        self._is_thorough = is_thorough
        self._call_hub = call_hub
        self._has_member = has_member

    def watches(self, api: str) -> bool:
        return api in REPERTOIRES or (self._is_thorough and api in _BEYOND_CHAOS)

    async def ask(
        self, api: str, request: Message, targets: list[Target], ctx: RequestContext
    ) -> tuple[int, FaultRule] | None:
        """Ask the test hub for a fault for this request. Return (rule id, rule) or None."""
        facts = await _describe(api, request, targets, ctx)
        if self._is_thorough:
            facts = _in_detail(facts, request, targets, ctx)
        if api == "OffsetFetch":
            facts = facts._replace(is_from_outsider=not self._has_member(ctx.connection))
        try:
            hit = await ask_hub(self._call_hub, HubCalls.provoke, facts=tuple(facts))
        except ControlError:  # the hub has ended, or the test has used up all rules
            return None
        return None if hit is None else (hit["id"], FaultRule.from_fields(hit))


async def _describe(api: str, request: Any, targets: list[Target], ctx: RequestContext) -> Facts:
    services = ctx.services
    brokers = services.image.brokers.values()
    facts = Facts(
        api,
        ctx.client_id or "",
        topics=list(dict.fromkeys(each.topic for each in targets if each.topic)),
        groups=list(dict.fromkeys(each.group for each in targets if each.group)),
        has_other_nodes=len(brokers) > 1 and not any(each.fenced for each in brokers),
        is_leaving=getattr(request, "member_epoch", 0) < 0,
        transactional_id=targets[0].transactional_id,
        node=services.node_id,
        connection=ctx.connection.connection_id,
        listener=ctx.connection.listener,
        version=ctx.api_version,
        partition=next((each.partition for each in targets if each.topic), None),
    )
    match request:
        case ProduceRequest():
            batches = _idempotent_batches(request, services)
            return facts._replace(
                acks=request.acks,
                has_producer_id=bool(batches),
                has_first_batch=any(each[-1] == 0 for each in batches),
                batches=batches,
            )
        case FetchRequest():
            return facts._replace(has_session=request.session_epoch > 0)
        case EndTxnRequest():
            return facts._replace(commits_transaction=request.committed)
        case ListOffsetsRequest():
            latest = tuple(
                (topic.name, each.partition_index)
                for topic in request.topics
                for each in topic.partitions
                if each.timestamp == LATEST
            )
            return facts._replace(asks_latest=latest)
    if api.endswith("OffsetCommit"):
        facts = facts._replace(offered=_offsets(request.topics, services))
    may_evict = api in REPERTOIRES and any(e.effect.evict for e in REPERTOIRES[api].provocations)
    if not (may_evict and facts.groups and request.member_id):
        return facts
    return facts._replace(committed=await _committed(request.group_id, services))


def _in_detail(facts: Facts, request: Any, targets: list[Target], ctx: RequestContext) -> Facts:
    partitions: list[Any] = []
    if isinstance(request, FetchRequest | ListOffsetsRequest | OffsetForLeaderEpochRequest):
        partitions += (each for topic in request.topics for each in topic.partitions)
    if facts.has_session:
        partitions += ctx.services.fetch_sessions.partitions_of(request.session_id)
    is_first_join = facts.api == "JoinGroup" and not request.member_id
    if facts.api in SHARE_APIS:
        is_first_join = request.share_session_epoch == 0
        facts = facts._replace(offered=_acknowledged(request, ctx.services) or None)
    return facts._replace(
        places=tuple(
            (e.topic, e.partition) for e in targets if e.topic and e.partition is not None
        ),
        has_leader_epoch=any(each.current_leader_epoch >= 0 for each in partitions),
        requires_stable=getattr(request, "require_stable", False),
        may_read_follower=facts.api == "Fetch" and facts.version >= READ_REPLICA_VERSION,
        is_new_member=is_first_join or getattr(request, "member_epoch", None) == 0,
        instance_id=getattr(request, "group_instance_id", getattr(request, "instance_id", None)),
        is_dry_run=getattr(request, "validate_only", False),
        knows_quota_error=facts.version >= _QUOTA_ERROR_SINCE.get(facts.api, facts.version + 1),
    )


def _acknowledged(request: Any, services: Services) -> Offsets:
    """Return, per partition, the offset after the last record that a share consumer acknowledges.

    Acknowledgements that only renew a lock do not count.
    """
    topics = services.image.topics_by_id
    return {
        (topics[topic_id].name, index): end_offset
        for (topic_id, index), _, end_offset, verb in ranges_in(request)
        if verb != "renewed" and topic_id in topics
    }


def _idempotent_batches(
    request: ProduceRequest, services: Services
) -> tuple[tuple[str, int, int, int, int], ...]:
    headers = (
        (_name_of(topic, services), each.index, BatchHeader(each.records))
        for topic in request.topic_data
        for each in topic.partition_data
        if isinstance(each.records, memoryview) and len(each.records) >= HEADER
        if each.records[MAGIC_AT] == MAGIC
    )
    return tuple(
        (topic, index, header.producer_id, header.producer_epoch, header.base_sequence)
        for topic, index, header in headers
        if header.producer_id >= 0
    )


async def _committed(group: str, services: Services) -> Offsets | None:
    """Return a group's committed offsets, or None if this broker is not its coordinator.

    Reads the coordinator's state directly, since an OffsetFetch would have to wait for replication.
    """
    partition = services.groups.runtime.partition(services.groups.partition_for(group))
    if isinstance(partition, ErrorCode):
        return None
    steps = partition.shard.fetch_offsets(
        OffsetFetchRequestGroup(group_id=group, topics=None),
        require_stable=False,
        committed_end=partition.replica.high_watermark,
    )
    response = await Turns().run(steps)
    return None if response.error_code else _offsets(response.topics, services)


def _name_of(entry: Any, services: Services) -> str:
    def topic_name(topic_id: bytes) -> str | None:
        topic = services.image.topics_by_id.get(topic_id)
        return None if topic is None else topic.name

    return topic_of(entry, topic_name) or ""


def _offsets(topics: list[Any], services: Services) -> Offsets:
    return {
        (_name_of(topic, services), each.partition_index): each.committed_offset
        for topic in topics
        for each in topic.partitions
    }
