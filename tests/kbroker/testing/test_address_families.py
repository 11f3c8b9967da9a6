"""Brokers and HTTP services on both address families, as `localhost` needs."""

import socket
import sys
from contextlib import closing
from functools import partial
from urllib.parse import urlsplit

import pytest

from kbroker.cli.shared.options.listening import move_listener
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import comes_to
from kbroker.local.cluster.layout import IPV6_LOOPBACK, Ports, node_keys
from kbroker.local.secure import SECURE_DIR
from kbroker.local.settings import broker_settings
from kbroker.services.web.server import WebServer
from kbroker.testing import BrokerFailed, KafkaCluster, broker, cluster
from kbroker.wire.messages.create_acls import AclCreation, CreateAclsRequest, CreateAclsResponse
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from tests.kbroker.services.web.serving import fetch
from tests.kit.ipv6 import needs_ipv6
from tests.kit.unguarded import connect_unguarded

pytestmark = needs_ipv6
BOTH = ("127.0.0.1", "::1")


def advertised(host, port):
    with connect_unguarded(host, port) as raw:
        brokers = raw.ask(MetadataRequest(topics=[]), 4, MetadataResponse).brokers
    return sorted((each.host, each.port) for each in brokers)


def is_listening(host, port):
    try:
        socket.create_connection((host, port)).close()
    except ConnectionRefusedError:
        return False
    return True


@pytest.mark.parametrize("listeners", [None, "PLAINTEXT://:0", "PLAINTEXT://0.0.0.0:0"])
def test_a_client_of_either_loopback_address_is_told_the_ipv4_one(listeners):
    with broker(settings={"listeners": listeners} if listeners else {}) as kafka:
        for host in BOTH:
            assert advertised(host, kafka.port) == [("127.0.0.1", kafka.port)]


@pytest.mark.parametrize(
    ("named", "served"),
    [("127.0.0.1", BOTH[:1]), ("[::1]", BOTH[1:]), ("[::]", BOTH), ("[::0]", BOTH)],
)
def test_a_named_address_is_bound_alone_and_advertised_as_it_was_dialled(named, served):
    (port,) = free_ports(1)
    with broker(settings={"listeners": f"PLAINTEXT://{named}:{port}"}):
        assert tuple(host for host in BOTH if is_listening(host, port)) == served
        for host in served:
            assert advertised(host, port) == [(host, port)]


@pytest.mark.parametrize(
    ("listeners", "allowed"), [({}, BOTH), ({"listeners": "PLAINTEXT://:0"}, BOTH[:1])]
)
def test_an_acl_for_ipv4_loopback_covers_ipv6_only_on_a_default_listener(listeners, allowed):
    settings = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }
    acl = AclCreation(  # allows all operations on the topic
        resource_type=2,
        resource_name="t",
        resource_pattern_type=3,
        principal="User:ANONYMOUS",
        host="127.0.0.1",
        operation=2,
        permission_type=3,
    )
    with broker(topics=["t"], settings=settings | listeners) as kafka:
        with connect_unguarded(BOTH[0], kafka.port) as raw:
            raw.ask(CreateAclsRequest(creations=[acl]), 1, CreateAclsResponse)
        for host in BOTH:
            with connect_unguarded(host, kafka.port) as raw:
                topics = raw.ask(MetadataRequest(topics=None), 4, MetadataResponse).topics
            assert ("t" in [each.name for each in topics]) == (host in allowed)


def test_a_wildcard_leaves_its_port_in_the_other_family_to_another_listener():
    (port,) = free_ports(1)
    settings = {
        "listeners": f"PLAINTEXT://0.0.0.0:{port},SIX://[::1]:{port}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SIX:PLAINTEXT",
    }
    with broker(settings=settings):
        for host in BOTH:
            assert advertised(host, port) == [(host, port)]


def test_a_broker_does_not_start_if_another_program_has_its_port_on_ipv6():
    (port,) = free_ports(1)
    with (
        socket.create_server(("::1", port), family=socket.AF_INET6),
        pytest.raises(BrokerFailed, match=rf"\[::1\]:{port}: Address already in use"),
        broker(port=port),
    ):
        pass


def test_both_addresses_refuse_clients_of_a_stopped_broker_and_return_with_it():
    with broker(registry=True) as kafka:
        assert kafka.bootstrap == f"127.0.0.1:{kafka.port}"
        kafka.stop()
        assert not any(is_listening(host, kafka.port) for host in BOTH)
        kafka.start()
        assert advertised("::1", kafka.port) == [("127.0.0.1", kafka.port)]
        url = f"http://[::1]:{urlsplit(kafka.registry_url).port}"
        assert fetch(url, "/subjects", Origin=url)[0] == 200
        assert fetch(url, "/subjects", Host="other.test")[0] == 403


def test_all_nodes_of_a_cluster_give_an_ipv6_client_the_same_addresses():
    with cluster(2) as kafka:
        expected = sorted(("127.0.0.1", each.port) for each in kafka.nodes)
        assert [advertised("::1", each.port) for each in kafka.nodes] == [expected, expected]


def test_a_cluster_on_every_interface_names_all_nodes_by_the_address_that_was_dialled():
    dialled = "127.0.0.2" if sys.platform == "linux" else "127.0.0.1"
    kafka = KafkaCluster(2, {}, in_process=False, host="0.0.0.0")
    try:
        kafka.start()
        ports = sorted(each.port for each in kafka.nodes)
        for port in ports:
            comes_to(partial(advertised, dialled, port), [(dialled, each) for each in ports])
            assert advertised("::1", port) == [("127.0.0.1", each) for each in ports]
    finally:
        kafka.end()


def test_a_node_that_changes_its_address_moves_in_both_families():
    with cluster(3) as kafka:
        old = kafka.nodes[2].port
        new = int(kafka.change_address(3).rpartition(":")[2])
        assert ("127.0.0.1", new) in advertised("::1", new)
        assert not is_listening("::1", old)


@pytest.mark.parametrize(
    ("host", "names"),
    [(None, "PLAINTEXT,CONTROLLER"), ("0.0.0.0", "CONTROLLER"), ("127.0.0.1", None)],
)
def test_the_controllers_of_a_cluster_are_on_ipv6_unless_the_user_names_ipv4(host, names):
    assert node_keys(1, [Ports(1, 2, host)], "data").get(IPV6_LOOPBACK) == names


def test_a_secure_listener_stays_on_ipv6_under_its_new_name(tmp_path):
    keys = move_listener({SECURE_DIR: str(tmp_path)}, None, 0)
    assert broker_settings(keys, None, ()).config.kbroker_ipv6_loopback_listeners == ("SASL_SSL",)


@pytest.mark.parametrize(("host", "served"), [("", BOTH), ("0.0.0.0", BOTH), (BOTH[0], BOTH[:1])])
def test_an_http_service_is_on_both_families_unless_its_address_is_named(host, served):
    with closing(WebServer(host, *free_ports(1))) as server:
        port = urlsplit(server.url).port
        assert tuple(each for each in BOTH if is_listening(each, port)) == served
