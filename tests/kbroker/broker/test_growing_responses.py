"""For every API whose response grows with the state, the longest turn does not grow with it.

Work is counted in function calls. The broker has an authorizer, so its filters count too.
"""

import sys
from dataclasses import replace
from itertools import count, pairwise

import pytest

from kbroker.broker.apis import APIS
from kbroker.broker.coordinators.transaction.state import State, Transaction
from kbroker.broker.handlers import metadata
from kbroker.broker.requests.delayed import DelayedOperation
from kbroker.common.security.acl import AclOperation, AclResource, PatternType, Permission
from kbroker.common.security.principal import Principal
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.frames import request_frame
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.turns import driver
from kbroker.turns.driver import TURN_S
from kbroker.turns.steps import LARGE_ENTRIES
from kbroker.wire import codec
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.frame import parse_response_header
from kbroker.wire.messages.describe_configs import DescribeConfigsResource
from kbroker.wire.messages.describe_producers import TopicRequest
from kbroker.wire.records.access_control_entry_record import AccessControlEntryRecord
from kbroker.wire.records.client_quota_record import ClientQuotaRecord, EntityData
from kbroker.wire.records.delegation_token_record import DelegationTokenRecord
from kbroker.wire.records.user_scram_credential_record import UserScramCredentialRecord
from kbroker.wire.response_errors import error_codes
from tests.kbroker.broker.broker_parts import connection
from tests.kbroker.broker.cluster_image import ClusterImage, topic_id
from tests.kbroker.broker.coordinators.group.streams.streams_group import join_request
from tests.kbroker.broker.turn_probe import at_each_turn
from tests.sim.simulator.broker import Machine

SIZE = 3 * LARGE_ENTRIES
CALL_S = TURN_S / 15_000  # the time that a function call counts for
SETTINGS = {
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "allow.everyone.if.no.acl.found": "true",
    "super.users": "User:ANONYMOUS",
    "delegation.token.secret.key": "secret",
    "kbroker.log.sync": "false",  # so that a change takes effect within its turn
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
}


def new(api, **fields):
    return API_TABLE[ApiKey[api]].request(**fields)


class World:
    """A broker whose state the test extends, mostly without the cost of requests."""

    def __init__(self, parts):
        self.services, self._dispatcher = parts.services, parts.dispatcher
        self.cluster = ClusterImage()
        self.cluster.image = self.services.image
        self._client = replace(connection(), principal=Principal.parse("User:alice"))

    def add(self, *records):
        """Change the image. Its offset stays, so that the controller's records still follow."""
        offset = self.services.image.offset
        self.cluster.replay(*records)
        self.services.image.offset = offset

    def add_topic(self, name, partitions=1):
        offset = self.services.image.offset
        self.cluster.add_topic(name, partitions, replicas=(self.services.node_id,))
        self.services.image.offset = offset

    async def respond(self, request, version=None, count=None):
        """Return the response. `count` is the profile function while the broker works."""
        version = request.MAX_VERSION if version is None else version
        frame = memoryview(bytearray(request_frame(request, version, 1, "test")))
        self._dispatcher._metadata._clear()
        sys.setprofile(count)
        try:
            answer = self._dispatcher.dispatch(frame, self._client)
            answer = await answer if isinstance(answer, DelayedOperation) else answer
        finally:
            sys.setprofile(None)
        content = (answer if type(answer) is bytes else b"".join(answer.chunks))[4:]
        _, position = parse_response_header(request.API_KEY, version, content)
        return codec.decode(API_TABLE[request.API_KEY].response, version, content, position)

    async def ask(self, request, version=None):
        """Return a response without errors, and the number of calls in each of its turns."""
        found, calls = [], [0]

        def count(_frame, event, _argument):
            calls[0] += event in ("call", "c_call")

        async def respond():
            found.append(await self.respond(request, version, count))

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(driver, "current_time", lambda: calls[0] * CALL_S)
            seen = await at_each_turn(respond(), lambda: calls[0])
        assert not error_codes(found[0])
        return found[0], [after - before for before, after in pairwise(seen)]


# Each function adds the state for `numbers`, and returns a request for all of it so far.


async def partitions(world, numbers):
    world.add_topic("many", numbers)
    return new("METADATA", topics=None, include_topic_authorized_operations=True)


async def topics(world, numbers):
    for number in numbers:
        world.add_topic(f"t{number}")
    return new("METADATA", topics=None, include_topic_authorized_operations=True)


async def topic_pages(world, numbers):
    await topics(world, numbers)
    return new("DESCRIBE_TOPIC_PARTITIONS")


async def config_resources(world, numbers):
    await topics(world, numbers)
    return new("LIST_CONFIG_RESOURCES")


async def configs(world, numbers):
    one = DescribeConfigsResource(resource_type=ResourceType.TOPIC, resource_name="t")
    return new("DESCRIBE_CONFIGS", resources=[one] * (numbers.stop // 32))


async def log_dirs(world, numbers):
    logs = world.services.log_store.directories[0].logs.opened
    logs.update({("same", number): logs["t", 0] for number in numbers})
    return new("DESCRIBE_LOG_DIRS", topics=None)


async def producers(world, numbers):
    partition = world.services.partitions.get("t", 0)
    for number in numbers:
        records = bytearray(batch(b"v", producer=(number, 0, 0)))
        partition.append_local(records, world.services.clock.wall_ms())
    return new("DESCRIBE_PRODUCERS", topics=[TopicRequest(name="t", partition_indexes=[0])])


def acl(number, kind, name):
    return AccessControlEntryRecord(
        id=number.to_bytes(16),
        resource_type=kind,
        resource_name=name,
        pattern_type=PatternType.LITERAL,
        principal="User:bob",
        host="*",
        operation=AclOperation.DESCRIBE,
        permission_type=Permission.ALLOW,
    )


async def acls(world, numbers):
    world.add(*(acl(number, AclResource.TOPIC, f"t{number}") for number in numbers))
    anything = {"resource_type_filter": 1, "pattern_type_filter": 1, "operation": 1}
    nulls = dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter"))
    return new("DESCRIBE_ACLS", permission_type=1, **anything, **nulls)


async def quotas(world, numbers):
    for number in numbers:
        entity = [EntityData(entity_type="user", entity_name=f"u{number}")]
        world.add(ClientQuotaRecord(entity=entity, key="producer_byte_rate", value=1.0))
    return new("DESCRIBE_CLIENT_QUOTAS")


async def scram_users(world, numbers):
    world.add(*(UserScramCredentialRecord(name=f"u{number}", mechanism=1) for number in numbers))
    return new("DESCRIBE_USER_SCRAM_CREDENTIALS")


async def tokens(world, numbers):
    owners = {"owner": "User:alice", "requester": "User:alice"}
    world.add(*(DelegationTokenRecord(token_id=str(number), **owners) for number in numbers))
    return new("DESCRIBE_DELEGATION_TOKEN", owners=None)


async def listed_transactions(world, numbers):
    coordinator = world.services.transactions
    await coordinator.find("id")
    shard = coordinator.runtime.partition(0).shard
    shard.transactions |= {f"id{n}": Transaction(n, 0, 1000, State.EMPTY, 0) for n in numbers}
    return new("LIST_TRANSACTIONS")


async def described_transactions(world, numbers):
    await listed_transactions(world, numbers)
    return new("DESCRIBE_TRANSACTIONS", transactional_ids=["id0"] * numbers.stop)


async def commit(world, request):
    await world.services.groups.find(request.group_id)
    result = world.services.groups.commit_offsets(request, 9)
    assert not error_codes(await result if hasattr(result, "send") else result)


async def listed_groups(world, numbers):
    world.add(acl(0, AclResource.CLUSTER, "kafka-cluster"))  # so that each group is checked
    for number in numbers:
        await commit(world, request_for.commit(f"g{number}", "t", {0: 1}))
    return new("LIST_GROUPS")


async def offsets(world, numbers):
    world.add_topic("many", numbers)
    committed = dict.fromkeys(numbers, 1)
    await commit(world, request_for.commit("g", "many", committed, topic_id=topic_id("many")))
    return request_for.committed_offsets("g")


async def offsets_of_topics(world, numbers):
    await topics(world, numbers)
    for number in numbers:
        await commit(world, request_for.commit("g", f"t{number}", {0: 1}))
    return request_for.committed_offsets("g")


async def offsets_of_groups(world, numbers):
    request = await offsets(world, range(32))
    request.groups *= numbers.stop // 32
    return request


async def offsets_before_v8(world, numbers):
    await offsets(world, numbers)
    return new("OFFSET_FETCH", group_id="g", topics=None)


async def classic_groups(world, numbers):
    await commit(world, request_for.commit("g", "t", {0: 1}))
    ids = ["g"] * numbers.stop
    return new("DESCRIBE_GROUPS", groups=ids, include_authorized_operations=True)


def modern_groups(api, join):
    async def groups(world, numbers):
        if not numbers.start:
            await world.services.groups.find("g")
            await world.ask(join)
        return new(api, group_ids=["g"] * (numbers.stop // 2), include_authorized_operations=True)

    return groups


MEMBER = {"group_id": "g", "member_id": "m", "subscribed_topic_names": ["absent"]}
CONSUMER = new("CONSUMER_GROUP_HEARTBEAT", rebalance_timeout_ms=9, topic_partitions=[], **MEMBER)
CASES = {
    "Metadata": [partitions, topics],
    "DescribeTopicPartitions": [topic_pages],
    "ListConfigResources": [config_resources],
    "DescribeConfigs": [configs],
    "DescribeLogDirs": [log_dirs],
    "DescribeProducers": [producers],
    "DescribeAcls": [acls],
    "DescribeClientQuotas": [quotas],
    "DescribeUserScramCredentials": [scram_users],
    "DescribeDelegationToken": [tokens],
    "ListTransactions": [listed_transactions],
    "DescribeTransactions": [described_transactions],
    "ListGroups": [listed_groups],
    "OffsetFetch": [offsets, offsets_of_topics, offsets_of_groups, offsets_before_v8],
    "DescribeGroups": [classic_groups],
    "ConsumerGroupDescribe": [modern_groups("CONSUMER_GROUP_DESCRIBE", CONSUMER)],
    "ShareGroupDescribe": [
        modern_groups("SHARE_GROUP_DESCRIBE", new("SHARE_GROUP_HEARTBEAT", **MEMBER))
    ],
    "StreamsGroupDescribe": [
        modern_groups("STREAMS_GROUP_DESCRIBE", join_request("m", group_id="g"))
    ],
}
WITHOUT_CASE = {
    "ListOffsets": "has an entry for each partition of the request",
    "DescribeCluster": "has an entry for each broker",
    "DescribeQuorum": "has an entry for each node",
    "ListPartitionReassignments": "is one decision of the controller, and is encoded in turns",
    "DescribeShareGroupOffsets": "is built for one group at a time, and encoded in turns",
}


def test_every_api_that_lists_or_describes_has_a_case_or_a_reason():
    reading = {api.name for api in APIS if "List" in api.name or "Describe" in api.name}
    assert reading | {"Metadata", "OffsetFetch"} == {*CASES, *WITHOUT_CASE}


@pytest.mark.slow
@pytest.mark.parametrize(
    "grow",
    [
        pytest.param(each, id=f"{api}-{each.__name__}")
        for api, cases in CASES.items()
        for each in cases
    ],
)
async def test_twice_the_state_takes_more_turns_but_no_longer_ones(grow, monkeypatch):
    machine = Machine()
    version = 7 if grow is offsets_before_v8 else None
    async with machine.broker(TopicSpec("t", 1), settings=SETTINGS):
        world = World(machine.running._parts)
        request = await grow(world, range(SIZE))
        await world.respond(request, version)  # imports the handler, and compiles the codecs
        _, before = await world.ask(request, version)
        request = await grow(world, range(SIZE, 2 * SIZE))
        await world.respond(request, version)
        response, after = await world.ask(request, version)
        assert len(after) > len(before) > 3
        assert max(after) < 1.25 * max(before)
        assert max(after) * CALL_S < 2 * TURN_S

        monkeypatch.setattr(driver, "TURN_S", sys.maxsize)
        monkeypatch.setattr("kbroker.broker.requests.response_turns.LARGE_ENTRIES", sys.maxsize)
        monkeypatch.setattr(metadata, "LARGE_ENTRIES", sys.maxsize)
        at_once, calls = await world.ask(request, version)
        assert max(calls) > 2 * max(after)
        assert response == at_once
        logs = world.services.log_store.directories[0].logs.opened
        for number in range(2 * SIZE):
            logs.pop(("same", number), None)  # a stop would close the log again for each


async def during(world, request, turn, change):
    """Return the response to a request, before whose turn number `turn` something changes."""
    found, passed = [], count()

    async def ask():
        found.append(await world.respond(request))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(driver, "TURN_S", 0)
        await at_each_turn(ask(), lambda: next(passed) == turn and change())
    assert next(passed) > turn + 1
    return found[0]


@pytest.mark.parametrize("turn", [1, 4])
@pytest.mark.parametrize("grow", [offsets, classic_groups, listed_groups, listed_transactions])
async def test_a_coordinator_that_resigns_between_turns_sends_nothing_of_its_state(grow, turn):
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1), settings=SETTINGS):
        world = World(machine.running._parts)
        request = await grow(world, range(SIZE))
        coordinator = world.services.transactions
        if grow is not listed_transactions:
            coordinator = world.services.groups
        response = await during(world, request, turn, lambda: coordinator.on_resigned(0))
    if grow in (listed_groups, listed_transactions):
        assert response == type(response)()
    else:
        assert {each.error_code for each in response.groups} == {ErrorCode.NOT_COORDINATOR}


@pytest.mark.parametrize(("turn", "offset"), [(1, 2), (4, 1)])
async def test_a_commit_between_two_turns_is_shown_whole_or_not_at_all(turn, offset):
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1), settings=SETTINGS):
        world = World(machine.running._parts)
        request = await offsets(world, range(SIZE))
        ends = request_for.commit("g", "many", {0: 2, SIZE - 1: 2}, topic_id=topic_id("many"))
        response = await during(
            world, request, turn, lambda: world.services.groups.commit_offsets(ends, 9)
        )
    first, *_, last = response.groups[0].topics[0].partitions
    assert first.committed_offset == last.committed_offset == offset
