"""kbroker and Apache Kafka authenticate with each other, and take over each other's users."""

from base64 import b64encode

import pytest
import trio

from kbroker.client.admin import topics, users
from kbroker.client.cluster import connect
from kbroker.client.command_config import connect_with
from kbroker.common.security.credentials import SCRAM_BY_NAME
from kbroker.compat.brokers import HOST
from kbroker.compat.kit.ports import free_ports
from kbroker.security.authentication.scram_users import upsertion
from kbroker.wire.messages.create_delegation_token import (
    CreateDelegationTokenRequest,
    CreateDelegationTokenResponse,
)
from tests.interop.authentication.secure_node import ADD_SCRAM, SecureNode
from tests.interop.quorum.nodes import BOTH, BROKER, Node
from tests.interop.replication import cluster_admin
from tests.kbroker.security.authentication.secured_broker import PASSWORD, SCRAM, login

pytestmark = pytest.mark.full


@pytest.fixture
def ask(files, monkeypatch):
    monkeypatch.setenv("KAFKA_OPTS", files.server_options)

    async def asked(port, credentials, task):
        async with connect(
            [(HOST, port)], connect_with(files.command_config(credentials))
        ) as client:
            return await task(client)

    return lambda *arguments: trio.run(asked, *arguments)


def new_token(client, node_id=1):
    return client.ask(node_id, CreateDelegationTokenRequest(), CreateDelegationTokenResponse)


@pytest.mark.parametrize(("ours", "to_controller"), [(1, "SSL"), (2, "SASL_SSL")])
def test_a_mixed_cluster_replicates_and_forwards_requests_over_secure_listeners(
    tmp_path, files, tools, ask, ours, to_controller
):
    """Node 1 is broker and controller, and node 2 is a broker."""
    controller, *ports = free_ports(5)
    cluster = []
    for node_id, roles, plain, secure in ((1, BOTH, *ports[:2]), (2, BROKER, *ports[2:])):
        listeners = f"PLAINTEXT://{HOST}:{plain},IN-SIDE://{HOST}:{secure}"
        settings = files.stores | {
            "listeners": listeners + (f",CONTROLLER://{HOST}:{controller}" if node_id == 1 else ""),
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,IN-SIDE:SASL_SSL,"
            f"CONTROLLER:{to_controller}",
            "inter.broker.listener.name": "IN-SIDE",
            "ssl.client.auth": "required",
            "sasl.enabled.mechanisms": f"PLAIN,{SCRAM}",
            "sasl.mechanism.inter.broker.protocol": SCRAM,
            "sasl.mechanism.controller.protocol": "PLAIN",
            "connections.max.reauth.ms": "4000",
            "delegation.token.secret.key": "token sesame",
        }
        cluster.append(
            Node(
                tmp_path / str(node_id),
                node_id,
                is_ours=node_id == ours,
                ports=(plain, controller),
                quorum={"controller.quorum.voters": f"1@{HOST}:{controller}"},
                roles=roles,
                settings=settings,
                format_options=ADD_SCRAM,
            )
        )
    try:
        for node in cluster:
            node.start()
        cluster_admin.ask(
            cluster,
            lambda client: topics.create_topic(client, "t", 2, 2, {"min.insync.replicas": "2"}),
        )
        token = ask(ports[3], login("PLAIN", "bob"), lambda client: new_token(client, 2))
        assert (token.error_code, token.principal_name) == (0, "bob")
        load = "--topic t --num-records 100 --record-size 50000 --throughput 20"
        assert "100 records sent" in tools.run(
            "producer-perf", "--bootstrap-server", cluster[0].bootstrap, *load.split()
        )
        for partition in ("t-0", "t-1"):
            first, second = (
                (node.data / partition / f"{0:020}.log").read_bytes() for node in cluster
            )
            assert first == second != b""
        assert "ERROR" not in cluster[ours - 1].log.read_text()
    finally:
        for node in cluster:
            node.kill()


def test_users_and_tokens_move_to_apache_kafka_and_back(tmp_path, files, ask):
    node = SecureNode(tmp_path, files, is_ours=True)
    port, logins = node.ports["SASL_SSL"], [("alice", login(SCRAM))]
    try:
        for user, node.is_ours in (("first", True), ("second", False), ("third", True)):
            node.start()
            for name, credentials in logins:
                assert ask(port, credentials, new_token).principal_name == name
            change = upsertion(SCRAM_BY_NAME[SCRAM], user, PASSWORD, 4096)
            ask(
                port,
                login(SCRAM),
                lambda client, change=change: users.set_credential(client, change),
            )
            token = ask(port, login("PLAIN", "bob"), new_token)
            logins.append((user, login(SCRAM, user)))
            logins.append(
                (
                    "bob",
                    login(SCRAM, token.token_id, b64encode(token.hmac).decode(), tokenauth="true"),
                )
            )
            node.stop()
    finally:
        node.kill()
