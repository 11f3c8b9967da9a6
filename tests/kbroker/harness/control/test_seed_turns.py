"""Nodes that are started one by one write each record of their seed once."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest
import trio

from kbroker.controller.topic_names import SEED_TOPIC
from kbroker.harness.control.operations import planting
from kbroker.harness.control.operations.seeded import turns
from kbroker.local.cluster.layout import FreePorts
from kbroker.testing import BrokerFailed, ControlError
from tests.kbroker.services.web import serving

from .seeded_brokers import restart, started, stored, values, write_seed


def node_keys(ports, node):
    own = ports[node - 1]
    voters = (f"{i}@127.0.0.1:{each.controllers}" for i, each in enumerate(ports, 1))
    listeners = {"PLAINTEXT": own.clients, "CONTROLLER": own.controllers}
    return {
        "node.id": node,
        "listeners": ",".join(f"{name}://127.0.0.1:{port}" for name, port in listeners.items()),
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": ",".join(voters),
        "default.replication.factor": len(ports),
    }


@contextmanager
def three_nodes(folder, ports, seeds):
    """Start a node for each seed, which may be None, at the same time."""

    def start(node, seed):
        words = [f"--set={key}={value}" for key, value in node_keys(ports, node).items()]
        words += ["--no-sync", f"--data={folder}/{node}", *([f"--seed={seed}"] if seed else [])]
        stacks[node].enter_context(serving.started("serve", *words, CLUSTER_ID="A" * 21 + "Q"))

    stacks = {node: ExitStack() for node in (1, 2, 3)}
    with ThreadPoolExecutor(6) as threads:
        try:
            list(threads.map(start, stacks, seeds))
            yield
        finally:
            list(threads.map(ExitStack.close, stacks.values()))


@pytest.mark.slow
def test_three_nodes_write_a_seed_once_also_if_only_one_has_written_its_new_records(tmp_path):
    with FreePorts(3) as free:
        seed, bootstrap = write_seed(tmp_path, *values("aab")), f"127.0.0.1:{free.ports[0].clients}"
        with three_nodes(tmp_path, free.ports, [seed] * 3):
            assert trio.run(stored, bootstrap) == b"aab"
        write_seed(tmp_path, *values("aabb"))
        with three_nodes(tmp_path, free.ports, [None, seed, None]):
            assert trio.run(stored, bootstrap) == b"aabb"
        write_seed(tmp_path, *values("aabbc"))
        with three_nodes(tmp_path, free.ports, [seed, None, seed]):
            assert trio.run(stored, bootstrap) == b"aabbc"


@pytest.fixture
def joinable():
    """Return the keys of a single node that others could join."""
    with FreePorts(1) as free:
        yield node_keys(free.ports, 1)


def state(version, node):
    fields = {"version": version, "node": node, "writer": "w", "metadata_offset": 0, "notes": {}}
    return json.dumps(fields)


@pytest.mark.parametrize("is_joinable", [False, True])
def test_a_single_broker_leaves_no_topic_of_its_own(tmp_path, joinable, is_joinable):
    settings = joinable if is_joinable else {}
    with started(tmp_path, *values("a"), settings=settings) as kafka:
        assert len(kafka.records("t")) == 1
        with pytest.raises(ControlError, match="no topic"):
            kafka.records(SEED_TOPIC)
    assert restart(tmp_path, *values("ab"), settings=settings) == b"ab"


def test_the_turn_of_a_silent_node_is_taken_over(tmp_path, joinable, monkeypatch, caplog):
    monkeypatch.setattr(turns, "SILENCE_S", 0.3)
    caplog.set_level("INFO", "kbroker.seed")
    joinable["delete.topic.enable"] = "false"  # so that the topic of the turns stays
    with started(tmp_path, *values("a"), settings=joinable) as kafka:
        assert len(kafka.records(SEED_TOPIC)) == 1
        kafka.produce(SEED_TOPIC, [state(100, 2), state(100, None)])  # only the first counts
    assert restart(tmp_path, *values("ab"), settings=joinable) == b"ab"
    assert "waiting for node 2" in caplog.text


def test_a_node_stops_writing_once_another_has_its_turn(tmp_path, joinable, monkeypatch):
    async def be_overtaken(hub, cluster, topic, entries):
        record = entries[0]._replace(value=state(100, 2).encode())
        await turns.write_records(cluster, SEED_TOPIC, [record])
        await trio.sleep_forever()

    monkeypatch.setattr(turns, "RENEW_S", 0.05)
    monkeypatch.setattr(planting, "write_entries", be_overtaken)
    with pytest.raises(BrokerFailed, match="another node may have taken over"):
        restart(tmp_path, *values("a"), settings=joinable)


def test_a_node_stops_writing_if_it_has_not_extended_its_turn(tmp_path, joinable, monkeypatch):
    async def hang(*_):
        await trio.sleep_forever()

    monkeypatch.setattr(turns, "RENEW_S", 3600)
    monkeypatch.setattr(turns, "TURN_S", 0.3)
    monkeypatch.setattr(planting, "write_entries", hang)
    with pytest.raises(BrokerFailed, match="another node may have taken over"):
        restart(tmp_path, *values("a"), settings=joinable)
