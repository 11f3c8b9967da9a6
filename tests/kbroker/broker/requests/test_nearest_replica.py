"""The preferred read replica that a leader gives to consumers (KIP-392)."""

from typing import TYPE_CHECKING

import pytest

from kbroker.broker.partitions.isr_upkeep import note_follower_fetch
from kbroker.config import BrokerConfig
from kbroker.config.broker import RACK_AWARE_SELECTOR
from kbroker.storage.append_origin import Origin
from tests.kbroker.broker.broker_parts import NOW_MS
from tests.kbroker.broker.handlers.data_path import DataPath, batch, partition_state
from tests.kbroker.broker.handlers.fetching import LATEST, only, request, send, wanted

if TYPE_CHECKING:
    from pathlib import Path

HERE = -1
RACKS = {1: "a", 2: "b", 3: "b", 4: "c"}


@pytest.fixture
def path(tmp_path: Path) -> DataPath:
    """Set up the leader of a partition with four fully replicated records."""
    path = DataPath(tmp_path)
    path.services.config = BrokerConfig({"replica.selector.class": RACK_AWARE_SELECTOR})
    for node_id, rack in RACKS.items():
        path.cluster.add_broker(node_id, rack=rack)
    path.isrs.epochs = dict.fromkeys(RACKS, 1)
    partition = path.add("t", replicas=tuple(RACKS))
    partition.append(batch(b"a", b"b", b"c", b"d"), NOW_MS, Origin.CLIENT)
    for follower in (2, 3, 4):
        follow(path, follower)
    return path


def follow(path: DataPath, follower: int, end_offset: int = 4, start_offset: int = 0) -> None:
    partition = path.table.get("t", 0)
    assert partition is not None
    note_follower_fetch(partition, follower, 1, end_offset=end_offset, start_offset=start_offset)


def sent_to(path: DataPath, rack: str, offset: int = 0, version: int = LATEST) -> int:
    asked = request(wanted(offset), wait_ms=60_000)
    asked.rack_id = rack
    answer = only(send(path, asked, version))
    assert answer.error_code == 0
    assert (answer.preferred_read_replica >= 0) == (answer.records == b"")
    return answer.preferred_read_replica


@pytest.mark.parametrize(("rack", "node_id"), [("a", HERE), ("b", 3), ("c", 4), ("x", HERE)])
def test_a_consumer_is_sent_to_a_replica_in_its_rack(
    path: DataPath, rack: str, node_id: int
) -> None:
    assert sent_to(path, rack) == node_id


def test_the_most_caught_up_replica_in_the_rack_is_preferred(path: DataPath) -> None:
    partition = path.table.get("t", 0)
    assert partition is not None
    partition.append(batch(b"e"), NOW_MS, Origin.CLIENT)
    follow(path, 2, end_offset=5)
    assert sent_to(path, "b") == 2
    path.isrs.time_ms += 10
    follow(path, 3, end_offset=5)
    assert sent_to(path, "b") == 3


def test_a_replica_that_does_not_have_the_fetch_offset_is_not_preferred(path: DataPath) -> None:
    follow(path, 4, end_offset=4, start_offset=2)
    assert sent_to(path, "c", offset=1) == HERE
    assert sent_to(path, "c", offset=2) == 4
    follow(path, 4, end_offset=1)
    assert sent_to(path, "c", offset=2) == HERE


def test_an_out_of_sync_fenced_or_unreachable_replica_is_not_preferred(path: DataPath) -> None:
    partition = path.table.get("t", 0)
    assert partition is not None
    state = partition_state(1, tuple(RACKS))
    state.isr, state.partition_epoch = [1, 2, 3], 20
    partition.apply(state)
    assert sent_to(path, "c") == HERE
    path.cluster.add_broker(3, rack="b", fenced=True)
    assert sent_to(path, "b") == 2
    path.cluster.add_broker(2, rack="b", listener="OTHER")
    assert sent_to(path, "b") == HERE


def test_a_read_replica_is_preferred_from_fetch_v11_and_only_with_a_replica_selector(
    path: DataPath,
) -> None:
    assert sent_to(path, "b", version=11) == 3
    path.services.config = BrokerConfig({})
    assert sent_to(path, "b") == HERE


def test_an_incremental_fetch_repeats_the_preferred_read_replica(path: DataPath) -> None:
    asked = request(wanted(4), session=(0, 0))
    asked.rack_id = "b"
    first = send(path, asked)
    assert only(first).preferred_read_replica == 3
    again = request(session=(first.session_id, 1), wait_ms=60_000)
    again.rack_id = "b"
    assert only(send(path, again)).preferred_read_replica == 3


def test_a_follower_returns_no_preferred_read_replica(path: DataPath) -> None:
    partition = path.table.get("t", 0)
    assert partition is not None
    partition.apply(partition_state(2, tuple(RACKS), leader_epoch=6))
    assert sent_to(path, "b") == HERE
