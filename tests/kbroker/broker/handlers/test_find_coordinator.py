import pytest
import trio

from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tests.kbroker.broker.broker_parts import DIALLED
from tests.kbroker.broker.cluster_image import NODE_ID

from .group_services import GroupRig

GROUP, TRANSACTION, SHARE = 0, 1, 2


@pytest.mark.parametrize("version", range(4))
async def test_before_v4_find_coordinator_returns_the_coordinator_of_one_group(
    nursery: trio.Nursery, version: int
) -> None:
    rig = GroupRig()
    await nursery.start(rig.groups.run)
    response = await rig.ask(FindCoordinatorRequest(key="g"), FindCoordinatorResponse, version)
    assert response.error_code == ErrorCode.NONE
    assert (response.node_id, response.host, response.port) == (NODE_ID, *DIALLED)
    assert response.error_message == ("NONE" if version >= 1 else "")
    nursery.cancel_scope.cancel()


@pytest.mark.parametrize("version", [4, 5, 6])
async def test_from_v4_on_find_coordinator_returns_a_coordinator_for_each_group(
    nursery: trio.Nursery, version: int
) -> None:
    rig = GroupRig()
    await nursery.start(rig.groups.run)
    request = FindCoordinatorRequest(coordinator_keys=["g", "", "h"])
    response = await rig.ask(request, FindCoordinatorResponse, version)
    assert [c.key for c in response.coordinators] == ["g", "", "h"]
    for each in response.coordinators:
        assert (each.error_code, each.error_message) == (ErrorCode.NONE, "")
        assert (each.node_id, each.host, each.port) == (NODE_ID, *DIALLED)
    nursery.cancel_scope.cancel()


@pytest.mark.parametrize(("key_type", "version"), [(SHARE, 1), (SHARE, 3), (7, 3)])
async def test_an_unsupported_coordinator_key_type_is_rejected(key_type: int, version: int) -> None:
    request = FindCoordinatorRequest(key="g", key_type=key_type)
    response = await GroupRig().ask(request, FindCoordinatorResponse, version)
    assert response.error_code == ErrorCode.INVALID_REQUEST
    assert not ErrorCode.INVALID_REQUEST.retriable
    assert response.error_message == ErrorCode.INVALID_REQUEST.message
    assert (response.node_id, response.host, response.port) == (-1, "", -1)


@pytest.mark.parametrize(("key_type", "version"), [(SHARE, 5), (SHARE, 6), (7, 6)])
async def test_an_invalid_coordinator_key_or_key_type_is_rejected_for_each_key(
    key_type: int, version: int
) -> None:
    request = FindCoordinatorRequest(coordinator_keys=["a", "b"], key_type=key_type)
    response = await GroupRig().ask(request, FindCoordinatorResponse, version)
    assert [(c.key, c.error_code, c.node_id) for c in response.coordinators] == [
        ("a", ErrorCode.INVALID_REQUEST, -1),
        ("b", ErrorCode.INVALID_REQUEST, -1),
    ]


async def test_a_coordinator_on_another_broker_is_returned_with_its_listener_address() -> None:
    rig = GroupRig()
    rig.add_broker(2)
    rig.add_topic("__consumer_offsets", 4, replicas=[2])
    request = FindCoordinatorRequest(key="g")
    response = await rig.ask(request, FindCoordinatorResponse, 3)
    assert (response.node_id, response.host, response.port) == (2, "host2", 9002)


async def test_a_coordinator_without_the_clients_listener_is_not_available() -> None:
    rig = GroupRig()
    rig.add_broker(2, listener="OTHER")
    rig.add_topic("__consumer_offsets", 4, replicas=[2])
    response = await rig.ask(FindCoordinatorRequest(key="g"), FindCoordinatorResponse, 3)
    assert response.error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert response.node_id == -1


async def test_without_a_leader_the_coordinator_is_not_available() -> None:
    rig = GroupRig()
    rig.add_topic("__consumer_offsets", 4, leader=-1)
    response = await rig.ask(FindCoordinatorRequest(key="g"), FindCoordinatorResponse, 0)
    assert response.error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert ErrorCode.COORDINATOR_NOT_AVAILABLE.retriable


async def test_an_unloaded_offsets_partition_delays_a_batched_lookup_only_once(
    nursery: trio.Nursery, autojump_clock: object
) -> None:
    """For example, its log cannot be opened. Clients wait 30 s for the whole request."""
    rig = GroupRig()
    await rig.start(nursery)
    groups = rig.groups.coordinator
    broken = groups.partition_for("g0")
    groups.on_resigned(broken)
    names = [f"g{number}" for number in range(40)]
    request = FindCoordinatorRequest(coordinator_keys=names)
    began = trio.current_time()
    response = await rig.ask(request, FindCoordinatorResponse, 4)
    assert trio.current_time() - began < 11
    assert [(c.key, c.error_code) for c in response.coordinators] == [
        (
            name,
            ErrorCode.COORDINATOR_NOT_AVAILABLE
            if groups.partition_for(name) == broken
            else ErrorCode.NONE,
        )
        for name in names
    ]
    nursery.cancel_scope.cancel()
