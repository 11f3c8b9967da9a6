"""FindCoordinator for transactions: at every version, and without effect on groups."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.groups import (
    commit,
    coordinate,
    describe_group,
    fetch_offsets,
    heartbeat,
    stable_member,
)
from kbroker.compat.behaviour.release import served_versions
from kbroker.compat.behaviour.topic_requests import assert_none
from kbroker.compat.behaviour.transactions import coordinate_transactions, init_producer_id, retried
from kbroker.compat.kit.producers import TRANSACTION
from kbroker.compat.placing import endpoints
from kbroker.compat.served import Prefer
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker
    from kbroker.compat.raw import RawClient

pytestmark = [
    pytest.mark.item(21),
    pytest.mark.usefixtures("transactions"),
]


@pytest.mark.parametrize("version", range(1, 4))
def test_old_find_coordinator_versions_find_a_transaction_coordinator(
    raw: RawClient, broker: Broker, unique: Callable[[str], str], version: int
) -> None:
    request = FindCoordinatorRequest(key=unique("transactional"), key_type=TRANSACTION)
    found = retried(
        raw.connector,
        lambda: raw.ask(request, version, FindCoordinatorResponse),
        lambda one: one.error_code,
    )
    assert_none(found.error_code)
    assert (found.host, found.port) == endpoints(broker).get(found.node_id)


@pytest.mark.parametrize("version", range(4, 7))
def test_batched_find_coordinator_finds_several_transaction_coordinators(
    raw: RawClient, broker: Broker, unique: Callable[[str], str], version: int
) -> None:
    names = [unique("transactional") for _ in range(5)]
    for name in names:
        coordinate_transactions(raw, name)
    request = FindCoordinatorRequest(key_type=TRANSACTION, coordinator_keys=names)
    found = raw.ask(request, version, FindCoordinatorResponse).coordinators
    assert [(one.key, one.error_code) for one in found] == [(name, 0) for name in names]
    assert {(one.node_id, (one.host, one.port)) for one in found} <= endpoints(broker).items()


def test_a_transactional_id_does_not_disturb_a_group_of_the_same_name(
    raw: RawClient, topic: str, unique: Callable[[str], str]
) -> None:
    coordinate(raw, group := unique("both"))
    joined = stable_member(raw, group)
    member = {"generation": joined.generation_id, "member_id": joined.member_id}
    assert_none(commit(raw, group, topic, 7, **member))  # type: ignore[arg-type]

    def look_up() -> list[tuple[str, int, int]]:
        request = FindCoordinatorRequest(coordinator_keys=[group])
        found = raw.ask(request, Prefer(4), FindCoordinatorResponse).coordinators
        return [(one.key, one.node_id, one.error_code) for one in found]

    before = describe_group(raw, group), look_up()
    assert before[0].group_state == "Stable"
    for version in served_versions(raw, FindCoordinatorRequest, 1):
        names = {"key": group} if version < 4 else {"coordinator_keys": [group, group + "-other"]}
        request = FindCoordinatorRequest(key_type=TRANSACTION, **names)
        raw.ask(request, version, FindCoordinatorResponse)
        assert_none(heartbeat(raw, group, joined.member_id, joined.generation_id))
    coordinate_transactions(raw, group)
    assert_none(init_producer_id(raw, group).error_code)
    assert_none(heartbeat(raw, group, joined.member_id, joined.generation_id))
    assert (describe_group(raw, group), look_up()) == before
    found = fetch_offsets(raw, group, {topic: [0]}).topics[0].partitions[0]
    assert (found.error_code, found.committed_offset) == (0, 7)
