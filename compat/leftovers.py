"""Removes what a session of the suite made on someone else's broker.

That is its topics, its groups with their members and configs, and its open transactions, and with
a login its ACLs and users. No API removes a transactional id: the broker expires it.
"""

import time
from math import inf
from typing import TYPE_CHECKING, Any

from kbroker.compat.access import delete_acls, delete_users
from kbroker.compat.guard import GROUP
from kbroker.compat.raw import RawClient
from kbroker.compat.served import NotServed, Prefer
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.errors import ErrorCode, ProtocolError
from kbroker.wire.messages.alter_configs import AlterConfigsRequest, AlterConfigsResource
from kbroker.wire.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.create_topics import CreatableTopic, CreateTopicsRequest
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.messages.describe_groups import DescribeGroupsRequest
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
from kbroker.wire.messages.leave_group import LeaveGroupRequest, MemberIdentity
from kbroker.wire.messages.list_config_resources import ListConfigResourcesRequest
from kbroker.wire.messages.list_groups import ListGroupsRequest
from kbroker.wire.messages.list_transactions import ListTransactionsRequest
from kbroker.wire.messages.metadata import MetadataRequest
from kbroker.wire.messages.share_group_describe import ShareGroupDescribeRequest
from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from kbroker.wire.messages.streams_group_describe import StreamsGroupDescribeRequest
from kbroker.wire.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker
    from kbroker.wire.message import Message

PATIENCE_S = 15.0  # for things to disappear once their removal has been requested
POLL_INTERVAL_S = 0.2
NAMES_ONLY = 5  # the last version of DeleteTopics that takes names alone
LEAVES_FOR_OTHERS = 3  # the first version of LeaveGroup that names several members
LEAVING = -1  # the epoch of a member of a consumer, share or streams group that leaves
ONE_LISTING = 4  # the last version of Metadata that has no topic ids to leave out
TOPICS_AT_ONCE = 100
# The requests that list a group's members and remove one, by the group's type.
HEARTBEATING: dict[str, tuple[Any, Any]] = {
    "consumer": (ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest),
    "share": (ShareGroupDescribeRequest, ShareGroupHeartbeatRequest),
    "streams": (StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest),
}
FAILURES = (OSError, ValueError, ProtocolError)
NO_RIGHTS = (ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
NO_DELETION = (*NO_RIGHTS, ErrorCode.TOPIC_DELETION_DISABLED, ErrorCode.POLICY_VIOLATION)


class Asker(RawClient):
    """A connection that sends each request in the newest version that both sides know."""

    def version(self, request: type[Message], at_most: int = 99) -> int:
        """Return the version in which a request is sent, or -1 if there is none."""
        return self.version_of(request, Prefer(at_most))

    def newest(self, request: Message, at_most: int = 99) -> Any:
        """Send a request and return its response. Raises NotServed."""
        api, version = API_TABLE[request.API_KEY or 0], self.version(type(request), at_most)
        if version < 0:
            raise NotServed(f"{api.name} is not served")
        return self.ask(request, version, api.response)

    def listing(self, request: Message, at_most: int = 99) -> Any:
        """Send a read like `newest`, and in older versions while the response is malformed."""
        version = self.version(type(request), at_most)
        try:
            return self.newest(request, at_most)
        except ProtocolError:  # the checks of that version report it
            if not 0 <= self.version(type(request), version - 1) < version:
                raise
            return self.listing(request, version - 1)


def made_by(session: str) -> str:
    """Return the text that every name of a session contains."""
    return f"-{session}-"


def why_unfit(broker: Broker, session: str) -> str | None:
    """Create and delete one topic. Return why a session should not make many more, or None."""
    topic = CreatableTopic(name=f"trial{made_by(session)}0", num_partitions=1, replication_factor=1)
    try:
        with Asker(broker.host, broker.port, broker.connector) as asker:
            if asker.version(CreateTopicsRequest) < 0:
                return None
            if asker.version(DeleteTopicsRequest) < 0:
                return "it could not remove its topics, since DeleteTopics is not advertised"
            made = asker.newest(CreateTopicsRequest(topics=[topic], timeout_ms=30_000)).topics
            for code in (one.error_code for one in made if one.error_code in NO_RIGHTS):
                return f"it may not create topics ({ErrorCode(code).name})"
            deletion = DeleteTopicsRequest(topic_names=[topic.name], timeout_ms=30_000)
            deleted = asker.newest(deletion, NAMES_ONLY).responses
    except FAILURES:
        return None  # the checks will report it
    for code in (one.error_code for one in deleted if one.error_code in NO_DELETION):
        return f"it could not remove its topics ({ErrorCode(code).name})"
    return None


def remove(broker: Broker, session: str) -> list[str]:
    """Remove what a session made, and return the names or descriptions of what remains."""
    mark = made_by(session)
    try:
        with Asker(broker.host, broker.port, broker.connector) as asker:
            cluster = asker.listing(MetadataRequest(topics=[]), ONE_LISTING)
    except FAILURES as error:
        return [f"whatever has {mark} in its name ({type(error).__name__}: {error})"]
    nodes = {one.node_id: (one.host, one.port) for one in cluster.brokers}
    if len(nodes) <= 1:
        nodes = {cluster.controller_id: (broker.host, broker.port)}
    controller = nodes.get(cluster.controller_id, (broker.host, broker.port))
    # Groups go before topics, since a share group has state for its topics.
    sweeps = [
        *(("open transactions", _transactions, node) for node in nodes.values()),
        *(("groups", _groups, node) for node in nodes.values()),
        ("configs of groups", _group_configs, controller),
        ("topics", _topics, controller),
    ]
    if broker.connector.login:  # first, since an ACL may lock the login out
        sweeps[:0] = [("ACLs", _acls, controller), ("users", _users, controller)]
    left = []
    for what, sweep, address in sweeps:
        try:
            with Asker(*address, broker.connector) as asker:
                left += _until_gone(sweep, asker, mark)
        except FAILURES as error:
            left.append(f"any {what} with {mark} in the name ({type(error).__name__}: {error})")
    return left


def _until_gone(sweep: Callable[[Asker, str], list[str]], asker: Asker, mark: str) -> list[str]:
    """Repeat a sweep, which returns what it found and asked to remove, until it finds nothing."""
    fewest = deadline = inf
    while found := sweep(asker, mark):
        if len(found) < fewest:  # Apache Kafka takes a while over hundreds of topics
            fewest, deadline = len(found), time.monotonic() + asker.connector.capped(PATIENCE_S)
        elif time.monotonic() > deadline:
            break
        time.sleep(POLL_INTERVAL_S)
    return found


def _acls(asker: Asker, mark: str) -> list[str]:
    if ApiKey.CREATE_ACLS not in asker.served:
        return []
    found = delete_acls(asker, lambda name: mark in name)
    return [f"an ACL for {one.principal_filter} on {one.resource_name_filter}" for one in found]


def _users(asker: Asker, mark: str) -> list[str]:
    if ApiKey.ALTER_USER_SCRAM_CREDENTIALS not in asker.served:
        return []
    return [f"the user {name}" for name in delete_users(asker, lambda name: mark in name)]


def _transactions(asker: Asker, mark: str) -> list[str]:
    """Abort open transactions, which would hold back the offsets of other groups."""
    if asker.version(ListTransactionsRequest) < 0:
        return []  # they time out
    listed = asker.newest(ListTransactionsRequest(state_filters=["Ongoing"])).transaction_states
    names = [one.transactional_id for one in listed if mark in one.transactional_id]
    for name in names:
        asker.newest(InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=1000), 4)
    return names


def _groups(asker: Asker, mark: str) -> list[str]:
    ours = [one for one in asker.listing(ListGroupsRequest()).groups if mark in one.group_id]
    for group in ours:
        if group.group_type.lower() in HEARTBEATING:
            _empty_by_heartbeats(asker, group.group_id, *HEARTBEATING[group.group_type.lower()])
        else:
            _empty_classic_group(asker, group.group_id)
    names = [group.group_id for group in ours]
    if names:
        asker.newest(DeleteGroupsRequest(groups_names=names))
    return names


def _empty_classic_group(asker: Asker, group: str) -> None:
    if min(asker.version(DescribeGroupsRequest), asker.version(LeaveGroupRequest)) < 0:
        return
    described = asker.listing(DescribeGroupsRequest(groups=[group])).groups
    for member in (member for one in described for member in one.members):
        leaving = LeaveGroupRequest(group_id=group)
        if asker.version(LeaveGroupRequest) >= LEAVES_FOR_OTHERS:
            leaving.members = [MemberIdentity(member_id=member.member_id)]
        else:
            leaving.member_id = member.member_id
        asker.newest(leaving)


def _empty_by_heartbeats(asker: Asker, group: str, describe: Any, heartbeat: Any) -> None:
    described = asker.newest(describe(group_ids=[group])).groups
    for member in (member for one in described for member in one.members):
        leaving = heartbeat(group_id=group, member_id=member.member_id, member_epoch=LEAVING)
        if getattr(member, "instance_id", None) is not None:
            leaving.instance_id = member.instance_id
        asker.newest(leaving)


def _group_configs(asker: Asker, mark: str) -> list[str]:
    """Remove the configs of groups, which outlive them."""
    if asker.version(ListConfigResourcesRequest) < 1:
        return []
    listed = asker.newest(ListConfigResourcesRequest(resource_types=[GROUP])).config_resources
    names = [one.resource_name for one in listed if mark in one.resource_name]
    if names:
        emptied = [AlterConfigsResource(resource_type=GROUP, resource_name=name) for name in names]
        asker.newest(AlterConfigsRequest(resources=emptied))
    return [f"the configs of {name}" for name in names]


def _topics(asker: Asker, mark: str) -> list[str]:
    listed = asker.listing(MetadataRequest(topics=None), ONE_LISTING).topics
    names = [topic.name for topic in listed if topic.name and mark in topic.name]
    for first in range(0, len(names), TOPICS_AT_ONCE):
        some = names[first : first + TOPICS_AT_ONCE]
        asker.newest(DeleteTopicsRequest(topic_names=some, timeout_ms=30_000), NAMES_ONLY)
    return names
