"""Data directories that earlier releases wrote open whole. record.py adds a release."""

import json
import re
import shutil
import sys
from contextlib import contextmanager, suppress

import pytest
import trio

from kbroker.client.admin.cluster_state import ElectionType, elect_leaders, unregister_broker
from kbroker.client.cluster import connect
from kbroker.client.errors import BrokerError
from kbroker.client.records.reading import Isolation
from kbroker.compat.kit.ports import free_ports
from kbroker.storage.producer.snapshot import decode_snapshot
from kbroker.testing import broker
from tests.kit.reading import read_to_end
from tests.kit.trio_waiting import until_async

from . import half_repaired, later_state, more_state, three_nodes
from .archives import assert_records_are_whole, unpack
from .record import CLUSTER_SETTINGS, PARTITIONS, SETTINGS, observe

GROUP_TYPES = {"classic", "consumer", "share", "streams"}


@contextmanager
def opened(folder, ending, release=None):
    """Start a broker and check the recorded state. Yield it, the port and the registry's URL."""
    state, schemas = json.loads((folder / "more.json").read_text("utf-8"))
    ports = free_ports(2)
    settings = {**SETTINGS, **more_state.settings(*ports), "log.dirs": str(folder / ending)}
    with broker(settings=settings, registry=True, release=release) as kafka:
        assert_records_are_whole(f"127.0.0.1:{ports[0]}", folder)
        assert trio.run(more_state.observe, *ports) == state
        for now, then in zip(more_state.observe_registry(kafka.registry_url), schemas, strict=True):
            assert then.items() <= now.items()
        yield state, ports[0], kafka.registry_url


@pytest.mark.parametrize("ending", ["stopped", "killed"])
def test_users_acls_quotas_tokens_groups_and_schemas_of_a967a02_open_whole(
    tmp_path, caplog, ending
):
    unpack("a967a02", tmp_path)
    with opened(tmp_path, ending) as (state, _, _):
        assert {kind for _, kind in state["groups"]} == GROUP_TYPES

    # The stored dynamic value of kbroker.scram.users has created no user.
    assert state["users"] == ["alice"]
    assert re.search(r"dynamic values .* are ignored.*: kbroker\.scram\.users", caplog.text)


@pytest.mark.parametrize("ending", ["stopped", "killed"])
@pytest.mark.parametrize(
    ("archive", "release", "group_types"),
    [
        ("a59a9a0", "4.4", GROUP_TYPES),
        ("a59a9a0-as-3.9", "3.9", {"classic"}),
        ("a59a9a0-as-3.9", "4.4", {"classic"}),
        ("5353e01", "4.4", GROUP_TYPES),
        ("5353e01-as-3.9", "3.9", {"classic"}),
        ("5353e01-as-3.9", "4.4", {"classic"}),
        ("ea1d59a", "4.4", GROUP_TYPES),
        ("ea1d59a-as-3.9", "3.9", {"classic"}),
        ("ea1d59a-as-3.9", "4.4", {"classic"}),
        ("5c374ad", "4.4", GROUP_TYPES),
        ("5c374ad-as-3.9", "3.9", {"classic"}),
        ("5c374ad-as-3.9", "4.4", {"classic"}),
        ("3b0a95f", "4.4", GROUP_TYPES),
        ("3b0a95f-as-3.9", "3.9", {"classic"}),
        ("3b0a95f-as-3.9", "4.4", {"classic"}),
        ("4063d1d", "4.4", GROUP_TYPES),
        ("4063d1d-as-3.9", "3.9", {"classic"}),
        ("4063d1d-as-3.9", "4.4", {"classic"}),
        ("adb190b", "4.4", GROUP_TYPES),
        ("adb190b-as-3.9", "3.9", {"classic"}),
        ("adb190b-as-3.9", "4.4", {"classic"}),
    ],
)
def test_data_since_a59a9a0_opens_whole_with_its_producers_and_schema_guids(
    tmp_path, archive, release, group_types, ending
):
    unpack(archive, tmp_path)
    producer_id, registered, schemas = json.loads((tmp_path / "later.json").read_text("utf-8"))
    (snapshot,) = tmp_path.glob(f"stopped/{later_state.TOPIC}-0/*.snapshot")
    assert len(decode_snapshot(snapshot.read_bytes(), snapshot.name)) == later_state.BATCHES

    with opened(tmp_path, ending, release) as (state, port, url):
        assert {kind for _, kind in state["groups"]} == group_types
        for now, then in zip(later_state.observe_schemas(url, registered), schemas, strict=True):
            assert then.items() <= now.items()
        assert later_state.register_schemas(url) == registered
        # Any of the five batches may be unacknowledged. A retry gets its old offset.
        sequences = list(range(later_state.BATCHES + 1))
        assert trio.run(later_state.produce, port, producer_id, sequences) == sequences


@pytest.mark.parametrize("ending", ["stopped", "killed"])
def test_the_producers_file_of_5c374ad_restores_a_producer_whose_snapshot_is_lost(tmp_path, ending):
    unpack("5c374ad", tmp_path)
    producer_id, *_ = json.loads((tmp_path / "later.json").read_text("utf-8"))
    assert list(tmp_path.glob("stopped/orders-0/*.aborts"))
    (snapshot,) = tmp_path.glob(f"{ending}/{later_state.EMPTIED}-0/*.snapshot")
    snapshot.unlink()
    with opened(tmp_path, ending) as (_, port, _):
        sequences = list(range(later_state.BATCHES + 1))
        sent = trio.run(later_state.produce, port, producer_id, sequences, later_state.EMPTIED)
        assert sent == sequences


def test_the_sizes_file_of_3b0a95f_reveals_a_folder_that_was_deleted_since(tmp_path, caplog):
    unpack("3b0a95f", tmp_path)
    shutil.rmtree(tmp_path / "stopped" / "latest-0")
    settings = {**SETTINGS, **more_state.settings(*free_ports(2))}
    with broker(settings={**settings, "log.dirs": str(tmp_path / "stopped")}):
        pass
    assert re.search(r"latest-0 was deleted .* end offset was 5", caplog.text)


@pytest.mark.parametrize("ending", ["stopped", "killed"])
@pytest.mark.parametrize("release", ["3b0a95f", "4063d1d", "adb190b"])
def test_each_node_of_an_old_cluster_serves_all_records_as_leader(tmp_path, release, ending):
    unpack(f"{release}-cluster", tmp_path)
    assert len(list(tmp_path.glob("stopped/node*/data/kbroker.sizes"))) == len(three_nodes.NODES)
    seen = json.loads((tmp_path / "seen.json").read_text("utf-8"))
    for path in (tmp_path / ending).glob("node*/server.properties"):
        with path.open("a", encoding="ascii") as file:  # as --set left it, with a removed key
            file.write("kbroker.records.strict=true\n")
    program = [sys.executable, "-m", "kbroker"]
    with three_nodes.running(program, tmp_path / ending, CLUSTER_SETTINGS) as ports:
        for node, port in zip(three_nodes.NODES, ports, strict=True):
            trio.run(three_nodes.lead_by, node, port, PARTITIONS)
            assert observe(f"{more_state.HOST}:{port}") == seen
        assert_records_are_whole(f"{more_state.HOST}:{ports[0]}", tmp_path)


@pytest.mark.parametrize("ending", ["stopped", "killed"])
@pytest.mark.parametrize(("policy", "lost"), [("delete", ["30 to 39"]), ("compact", [])])
def test_a_log_that_4063d1d_has_half_repaired_serves_all_records_and_hides_the_aborted_ones(
    tmp_path, caplog, policy, lost, ending
):
    unpack(half_repaired.ARCHIVE, tmp_path)
    directory = tmp_path / policy / ending
    (gaps,) = directory.glob("*/kbroker.gaps")
    stored = half_repaired.stored(directory)
    committed = [each for each in stored if each[1] == half_repaired.COMMITTED]
    assert (len(stored), len(committed)) == (50, 40)

    for _ in range(2):  # the second start no longer has the file
        with broker(settings={**half_repaired.SETTINGS, "log.dirs": str(directory)}) as kafka:
            assert trio.run(lead_and_read, kafka.bootstrap) == [stored, committed]
            assert not gaps.exists()
    assert re.findall(r"lost the records from offset (\d+ to \d+)", caplog.text) == lost


async def lead_and_read(bootstrap):
    """Elect the former follower, and return what it serves under each isolation level."""
    host, _, port = bootstrap.rpartition(":")
    topic = half_repaired.TOPIC

    async def leads():
        await elect_leaders(client, ElectionType.UNCLEAN, [(topic, 0)])
        await client.refresh([topic])
        return client.topics[topic].partitions[0].leader == 1

    async with connect([(host, int(port))]) as client:
        with suppress(BrokerError):  # the second start no longer knows the former leader
            await unregister_broker(client, 2)  # or its session would have to expire
        await until_async(leads)
        found = [await read_to_end(client, topic, isolation) for isolation in Isolation]
    return [[(each.offset, each.value) for each in records] for records in found]
