"""The ids, listeners and ports that `cluster start` gives its nodes."""

import argparse
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient

from kbroker.cli.cluster.shape import Shape, add_shape
from kbroker.common.inputs import UserError
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config.files.properties import load_properties
from kbroker.local.cluster.files import cluster_id_of, write_nodes
from kbroker.local.secure import SECURE_DIR
from kbroker.security.authentication.tls.authority import Authority
from tests.kbroker.services.web.serving import SMALL, started

MAP = "listener.security.protocol.map"
INTER_BROKER = "inter.broker.listener.name"


def plan(line, settings=(), topic=()):
    """Return the ports of the nodes and the settings that they share."""
    parser, settings = argparse.ArgumentParser(), dict(settings)
    add_shape(parser)
    shape = Shape(parser.parse_args(line.split(), argparse.Namespace(topic=topic)))
    settings |= shape.keys(settings)
    with shape.ports(settings) as ports:
        return ports, settings


def written(directory, line, racks=()):
    nodes = write_nodes(str(directory), *plan(line), racks)
    return {node.id: load_properties(node.config) for node in nodes}


def test_each_node_gets_its_id_rack_and_port_of_every_listener(tmp_path):
    line = "--node-ids 7,0 --listener ssl://[::1]:11,12 --listener PLAINTEXT://:20 "
    nodes = written(tmp_path, line + "--controller-ports 41,42", ["a", "b"])
    assert {i: keys["listeners"] for i, keys in nodes.items()} == {
        7: "SSL://[::1]:11,PLAINTEXT://:20,CONTROLLER://127.0.0.1:41",
        0: "SSL://[::1]:12,PLAINTEXT://:30,CONTROLLER://127.0.0.1:42",
    }
    assert nodes[0]["controller.quorum.voters"] == "7@127.0.0.1:41,0@127.0.0.1:42"
    assert (nodes[0]["node.id"], Path(nodes[0]["log.dirs"])) == ("0", tmp_path / "node0/data")
    assert [keys["broker.rack"] for keys in nodes.values()] == ["a", "b"]
    assert "advertised.listeners" not in nodes[0]


def test_advertised_addresses_replace_only_those_of_their_listener(tmp_path):
    line = "--listener SSL://h:1,2 --listener PLAINTEXT://:3,4 --advertise SSL://proxy:5,6"
    told = written(tmp_path, line)[2]["advertised.listeners"]
    assert told == "SSL://proxy:6,PLAINTEXT://127.0.0.1:4"


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("", {1: 9092, 2: 9102, 3: 9112}),
        ("--node-ids 5,0 --port 100", {5: 100, 0: 110}),
        ("--nodes 2 --listener PLAINTEXT://:65525", {1: 65525, 2: 65535}),
        ("--listener SSL://:1 --listener PLAINTEXT://:5,6,7,8", {1: 5, 2: 6, 3: 7, 4: 8}),
    ],
)
def test_the_number_of_nodes_follows_from_the_options(line, expected):
    assert {each.id: each.clients for each in plan(line)[0]} == expected


@pytest.mark.parametrize(
    ("more", "settings", "main", "port"),
    [
        ("", {MAP: "a:SSL, b:plaintext,C:PLAINTEXT,"}, "B", 2),
        ("--advertise B://proxy:9", {MAP: "A:SSL,B:PLAINTEXT,C:PLAINTEXT"}, "C", 3),
        ("--advertise B://proxy:9", {MAP: "A:SSL,B:PLAINTEXT,C:SSL"}, "B", 2),
        ("", {MAP: "A:SSL,B:SSL,C:SSL"}, "A", 1),
        ("", {MAP: "B:PLAINTEXT", SECURE_DIR: "secrets"}, "A", 1),
    ],
)
def test_nodes_and_launcher_prefer_a_plaintext_listener_without_a_proxy(more, settings, main, port):
    line = f"--nodes 1 --listener A://:1 --listener B://:2 --listener C://:3 {more}"
    (node,), keys = plan(line, settings)
    assert (keys[INTER_BROKER], node.clients) == (main, port)


def test_the_users_choice_of_protocols_between_nodes_is_kept():
    line = "--listener PLAINTEXT://:1 --listener SSL://:2"
    assert plan(line, {INTER_BROKER: "SSL"})[1][INTER_BROKER] == "SSL"
    assert INTER_BROKER not in plan(line, {"security.inter.broker.protocol": "SSL"})[1]
    assert "CONTROLLER:SSL" in plan(line, {MAP: "CONTROLLER:SSL"})[1][MAP]


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("--node-ids 1,1", "an id is given twice"),
        ("--node-ids 1,x", "expected numbers"),
        ("--node-ids 2147483648", "expected numbers"),
        ("--node-ids 1,2 --nodes 3", "expected 3 ids"),
        ("--listener 9092", "expected NAME://HOST:PORTS"),
        ("--listener SSL://::1:9", "expected NAME://HOST:PORTS"),
        ("--listener SSL://:1,", "expected numbers"),
        ("--listener SSL://:1,2 --nodes 3", "one for each node"),
        ("--listener SSL://:65516", "would need port 65536"),
        ("--listener SSL://:1 --listener ssl://:2", "SSL is given twice"),
        ("--listener SSL://:1 --listener PLAINTEXT://:21", "Port 21 is given twice"),
        ("--listener SSL://:1 --controller-ports 11", "Port 11 is given twice"),
        ("--listener controller://:1", "use --controller-ports"),
        ("--listener SSL://:1 --port 0", "together with --port"),
        ("--listener SSL://:1 --listen :5", "together with --port"),
        ("--listener OUT://:1", f"{MAP}=OUT:PLAINTEXT"),
        ("--controller-ports 1", "needs --listener"),
        ("--advertise SSL://h:1", "no --listener has this name"),
        ("--listener SSL://:1 --advertise SSL://h:0", "a real host and real ports"),
        ("--listener SSL://:1 --advertise SSL://0.0.0.0:1", "a real host and real ports"),
    ],
)
def test_invalid_options_are_refused_with_the_reason(line, expected):
    with pytest.raises(UserError, match=expected):
        plan(line)


def test_a_malformed_protocol_map_is_refused():
    with pytest.raises(UserError, match="A:TLS is not of the form"):
        plan("--listener A://:1", {MAP: "A:TLS"})


def test_topics_are_refused_if_the_launcher_cannot_log_in():
    with pytest.raises(UserError, match="--topic needs"):
        plan("--listener SSL://:1", topic=["t"])
    assert plan("--listener SSL://:1", {SECURE_DIR: "secrets"}, topic=["t"])


def test_a_cluster_directory_opens_only_with_its_own_ids(tmp_path):
    written(tmp_path, "--node-ids 0,5")
    (tmp_path / "node0/data/meta.properties").write_text("cluster.id=mine\n")
    assert cluster_id_of(str(tmp_path), [5, 0]) == "mine"
    for ids in ([1, 2], [0], [0, 5, 6]):
        with pytest.raises(UserError, match="Use --node-ids 0,5,"):
            cluster_id_of(str(tmp_path), ids)


@pytest.mark.slow
def test_a_client_reaches_the_chosen_nodes_on_their_second_listener(tmp_path):
    ca = Authority()
    (tmp_path / "key.pem").write_text(ca.issue("CN=broker", ["127.0.0.1"]), "utf-8")
    options = [
        *("--node-ids=0,7", f"--data={tmp_path}", "--topic=t", SMALL),
        *(
            "--listener=SSL://127.0.0.1:0",
            "--listener=IN://127.0.0.1:0",
            f"--set={MAP}=IN:PLAINTEXT",
        ),
        f"--set=ssl.keystore.location={tmp_path}/key.pem",
    ]
    with started("cluster", "start", *options):
        listeners = {
            i: load_properties(f"{tmp_path}/node{i}/server.properties")["listeners"] for i in (0, 7)
        }
        addresses = {i: text.split(",")[0].removeprefix("SSL://") for i, text in listeners.items()}
        config = {"security.protocol": "SSL", "ssl.ca.pem": ca.certificate}
        found = AdminClient(config | {"bootstrap.servers": addresses[7]}).list_topics(
            timeout=TIMEOUT_S
        )
    assert {i: f"{each.host}:{each.port}" for i, each in found.brokers.items()} == addresses
    assert sorted(found.topics["t"].partitions[0].replicas) == [0, 7]
