"""An id that no topic has is unknown to every user, whatever their rights are."""

import pytest
import trio

from kbroker.broker.access_rules import call
from kbroker.common.security.acl import AclResource
from kbroker.compat.kit import request_for
from kbroker.compat.kit.producers import TransactionalState
from kbroker.turns import driver, steps
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.offset_fetch import OffsetFetchRequestTopics
from tests.kit.messages import error_codes
from tests.sim.simulator.broker import Machine

from .authorizing_broker import DENIED, acl, add, batch, running


@pytest.mark.parametrize("topic_id", [bytes(16), b"?" * 16], ids=["zero", "unknown"])
async def test_an_id_without_a_topic_is_unknown_and_the_empty_name_is_denied(
    autojump_clock, topic_id
):
    offsets = request_for.committed_offsets("g")
    offsets.groups[0].topics = [OffsetFetchRequestTopics(topic_id=topic_id, partition_indexes=[0])]
    producer = TransactionalState("g")
    first_with_ids = [
        (request_for.produce("", batch(), topic_id=topic_id), 13),
        (request_for.produce("", batch(), topic_id=topic_id, transactional_id="g"), 13),
        (request_for.fetch("", 0, topic_id=topic_id), 13),
        (request_for.commit("g", "", {0: 1}, topic_id=topic_id), 10),
        (offsets, 10),
        (producer.commit_request("g", "", {0: 1}, metadata="", topic_id=topic_id), 6),
    ]
    async with running() as (admin, alice):
        kinds = (AclResource.GROUP, AclResource.TRANSACTIONAL_ID)
        await add(admin, *(acl("ALL", "g", kind) for kind in kinds))
        find = FindCoordinatorRequest(coordinator_keys=["g"])
        await admin.call(find, FindCoordinatorResponse)
        for request, first in first_with_ids:
            for version, code in ((first, ErrorCode.UNKNOWN_TOPIC_ID), (first - 1, DENIED)):
                response = await alice.call(request, API_TABLE[request.API_KEY].response, version)
                assert set(error_codes(response)) - {0} == {code}, (request, version)


async def test_an_id_that_becomes_known_between_the_turns_of_its_check_is_denied(
    autojump_clock, monkeypatch
):
    monkeypatch.setattr(call, "LARGE_ENTRIES", 1)
    monkeypatch.setattr("kbroker.broker.requests.response_turns.LARGE_ENTRIES", 1)
    monkeypatch.setattr(steps, "ORDINARY_ENTRIES", 1)
    monkeypatch.setattr(steps, "ENTRIES_A_STEP", 1)
    monkeypatch.setattr(driver, "TURN_S", 0)
    async with running(machine := Machine()) as (admin, alice):
        await add(admin, acl("ALL", "g", AclResource.GROUP))
        by_id = machine.running._parts.services.image.topics_by_id
        topic_id, topic = by_id.popitem()
        request = request_for.commit("g", "", {0: 1}, topic_id=topic_id)
        request.topics *= 10
        queue = machine.running._parts.dispatcher._large_responses[request.API_KEY]
        await alice.send(request, 10)
        for _ in range(100):
            if queue._turns_taken < 2:
                await trio.lowlevel.checkpoint()
        assert queue._turns_taken in (2, 3)  # Trio runs tasks in random order
        by_id[topic_id] = topic
        response = await alice.receive(request.API_KEY, API_TABLE[request.API_KEY].response, 10)
        assert set(error_codes(response)) == {DENIED}
