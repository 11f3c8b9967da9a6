"""Each API is refused with exactly one right too few, and served with only those that it needs."""

from copy import copy

import pytest
import trio

from kbroker.broker.apis import APIS, apis_of
from kbroker.broker.controller_apis import CONTROLLER_APIS, controller_apis_of
from kbroker.common.releases.release import NEWEST, RELEASES
from kbroker.common.security.acl import CLUSTER_NAME, AclResource, Permission
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_acls import DeleteAclsFilter
from tests.kbroker.broker.coordinators.group.streams.streams_group import join_request
from tests.kbroker.security.authorization.authorizing_broker import (
    LOGIN_PORT,
    acl,
    add,
    create,
    log_in,
    running,
)
from tests.kbroker.security.authorization.separate_controller import settings
from tests.kit.messages import error_codes, filled
from tests.sim.simulator.broker import Client, ConnectionEnded, Machine
from tests.sim.simulator.cluster import simulate

from .needed_rights import OF_A_BROKER, OF_A_CONTROLLER

REFUSALS = {code for code in ErrorCode if code.name.endswith("AUTHORIZATION_FAILED")}
TOKENS = {"delegation.token.secret.key": "secret"}
ANY_ACL = DeleteAclsFilter(1, None, 1, None, None, 1, 1)
USUAL = {
    **dict.fromkeys(("name", "topic", "topic_name"), "t"),
    **dict.fromkeys(("transactional_id", "v3_and_below_transactional_id"), "x"),
    **{"partitions": [0], "partition_indexes": [0]},
    **{"group_id": "g", "member_id": "m", "timeout_ms": 1000},
    **dict.fromkeys(("resource_type_filter", "resource_type", "resource_pattern_type"), 3),
    **dict.fromkeys(("operation", "permission_type"), 3),  # an ACL must have no unknown code
    **{"transactional_ids": ["x"], "subscribed_topic_names": ["t"]},
}


def test_the_table_of_required_acls_covers_every_served_api():
    assert {row.api for row in OF_A_BROKER} == {api.name for api in APIS}
    assert {row.api for row in OF_A_CONTROLLER} == {api.name for api in CONTROLLER_APIS}


def acl_for(right, **changes):
    operation, resource, name = [*right.split(), CLUSTER_NAME][:3]
    return acl(operation, name, AclResource[resource], **changes)


class Examiner:
    """Sends the requests of rows as alice, while a super user changes her ACLs."""

    def __init__(self, apis, admin, alice):
        self.apis = {api.name: api for api in apis}
        self.admin = admin
        self.alice = alice
        self.usual = dict(USUAL)

    async def ask(self, client, name, version=None, /, **fields):
        api = self.apis[name]
        version = api.max_version if version is None else version
        request = filled(api.request, version, self.usual, fields)
        try:
            return await client.call(request, api.response, version)
        except ConnectionEnded:
            pytest.fail(f"the node closed the connection after {request}")

    async def prepare(self, name, version=None, /, **fields):
        response = await self.ask(self.admin, name, version, **fields)
        assert error_codes(response) <= {0}, response
        return response

    async def ask_with(self, acls, row):
        await self.prepare("DeleteAcls", filters=[ANY_ACL])
        await add(self.admin, *acls)
        if row.api == "ShareAcknowledge":  # it needs a new share session
            await self.ask(self.alice, "ShareFetch", topics=[], forgotten_topics_data=[])
        return await self.ask(self.alice, row.api, row.version, **row.fields)

    async def faults(self, row):
        """Return how the API differs from its row."""
        found = []
        everything = [acl("ALL", CLUSTER_NAME, AclResource.CLUSTER)] + [
            acl("ALL", "*", AclResource[resource])
            for resource in ("TOPIC", "GROUP", "TRANSACTIONAL_ID", "USER", "DELEGATION_TOKEN")
        ]
        for missing in row.rights:
            denied = [acl_for(r, permission_type=Permission.DENY) for r in missing.split(" or ")]
            response = await self.ask_with(everything + denied, row)
            if row.shows and missing == row.rights[-1]:
                is_refused = not row.shows(response)
            else:
                resource = (row.code or missing.split()[1]).replace("USER", "DELEGATION_TOKEN")
                code = ErrorCode[f"{resource}_AUTHORIZATION_FAILED"]
                is_refused = error_codes(response) & REFUSALS == {code}
            if not is_refused:
                found.append(f"{row.api} is not refused without {missing}: {response}")
        response = await self.ask_with([acl_for(r.split(" or ")[0]) for r in row.rights], row)
        if error_codes(response) & REFUSALS or (row.shows and not row.shows(response)):
            found.append(f"{row.api} is refused with {row.rights}: {response}")
        return found

    async def check(self, rows):
        faults = [fault for row in rows for fault in await self.faults(row)]
        assert not faults, "\n".join(faults)


async def create_what_is_described(examiner, carol):
    """Create the groups, the open transaction and the token that rows refer to."""
    prepare = examiner.prepare
    for key_type in (0, 1):
        await examiner.ask(examiner.admin, "FindCoordinator", 3, key="g", key_type=key_type)
    await trio.sleep(1)
    await prepare("OffsetCommit", member_id="")
    producer = await prepare("InitProducerId", transaction_timeout_ms=600_000)
    await prepare("AddPartitionsToTxn", 3, v3_and_below_producer_id=producer.producer_id)
    join = {"rebalance_timeout_ms": 60_000, "topic_partitions": []}
    joined = await prepare("ConsumerGroupHeartbeat", group_id="moving", **join)
    change = {"member_epoch": joined.member_epoch, "subscribed_topic_names": ["u"]}
    await prepare("ConsumerGroupHeartbeat", group_id="moving", topic_partitions=None, **change)
    for _ in range(2):  # the partitions are assigned once their state is initialized
        await prepare("ShareGroupHeartbeat", group_id="share")
        await trio.sleep(2)
    streams = examiner.apis["StreamsGroupHeartbeat"].response
    assert not (
        await examiner.admin.call(join_request("m", group_id="streams"), streams)
    ).error_code
    assert not (await examiner.ask(carol, "CreateDelegationToken", 2, renewers=[])).error_code


@pytest.mark.slow
async def test_each_api_of_a_broker_needs_exactly_its_rights(autojump_clock):
    machine = Machine()
    keys = {
        **TOKENS,
        "group.consumer.assignment.interval.ms": "0",
        "group.share.assignment.interval.ms": "0",
        "offsets.topic.num.partitions": "1",
        "transaction.state.log.num.partitions": "1",
        "share.coordinator.state.topic.num.partitions": "1",
    }
    async with running(machine, keys) as (admin, alice):
        examiner = Examiner(APIS, admin, alice)
        metadata = await examiner.prepare("Metadata", topics=None)
        examiner.usual["topic_id"] = next(t.topic_id for t in metadata.topics if t.name == "t")
        carol = await log_in(await machine.network.connect("broker", LOGIN_PORT), "carol")
        await create_what_is_described(examiner, carol)
        await examiner.check(OF_A_BROKER)


def at_removed_versions(rows, apis):
    """Repeat each row at the versions that only releases before 4.0 serve."""
    removed = {api.name: api.request.REMOVED_VERSIONS for api in apis}
    for row in rows:
        for version in removed.get(row.api, ()):
            old = copy(row)
            old.version = version
            if row.api == "CreateTopics":
                # Its response has no configs to hide, and version 0 cannot only validate.
                old.rights, old.shows = row.rights[:1], None
            elif row.api == "OffsetFetch":  # unsupported, before its topics are looked at
                old.rights = row.rights[:1]
            elif row.api == "DescribeLogDirs":  # its response has no error code
                old.shows = lambda response: response.results
            needs_later_version = (
                (row.api == "Produce" and len(row.rights) > 1)  # transactions
                or (row.api == "CreateDelegationToken")  # for another owner
                or (row.api == "DeleteTopics" and row.version is None)  # by id
                or (row.api == "DescribeConfigs" and "GROUP" in row.rights[0])  # not in 3.9
            )
            if not needs_later_version:
                yield old


async def test_each_removed_version_needs_the_same_rights_as_later_ones(autojump_clock):
    machine, release = Machine(), RELEASES["3.9"]
    keys = {**TOKENS, "kbroker.release": release.name, "offsets.topic.num.partitions": "1"}
    async with running(machine, keys) as (admin, alice):
        examiner = Examiner(apis_of(release), admin, alice)
        carol = await log_in(await machine.network.connect("broker", LOGIN_PORT), "carol")
        assert not (await examiner.ask(carol, "CreateDelegationToken", 0, renewers=[])).error_code
        await examiner.ask(admin, "FindCoordinator", 0, key="g")
        await trio.sleep(1)
        rows = list(at_removed_versions(OF_A_BROKER, apis_of(release)))
        assert len({(row.api, row.version) for row in rows}) == 26
        await examiner.check(rows)


def test_each_api_of_a_controller_needs_exactly_its_rights():
    async def story(cluster):
        await cluster.ready()
        admin = Client(await cluster.here.open_stream("node1", 9093))
        alice = await log_in(await cluster.here.open_stream("node1", LOGIN_PORT))
        examiner = Examiner(controller_apis_of(NEWEST), admin, alice)
        for name in "tu":
            await create(admin, name)
        examiner.usual["topic_id"] = cluster.node(1).image.topics["t"].topic_id
        carol = await log_in(await cluster.here.open_stream("node1", LOGIN_PORT), "carol")
        assert not (await examiner.ask(carol, "CreateDelegationToken", 2, renewers=[])).error_code
        await examiner.check(OF_A_CONTROLLER)

    simulate(story, nodes=2, settings=lambda node_id: settings(node_id) | TOKENS)
