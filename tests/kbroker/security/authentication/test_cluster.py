"""Simulated nodes that authenticate with each other."""

from base64 import b64encode

import pytest
import trio

from kbroker.client.admin import topics
from kbroker.client.cluster import connect
from kbroker.client.connection import Connection
from kbroker.client.security import secured
from kbroker.config import ConfigError
from kbroker.security.authentication.settings import SecuritySettings
from kbroker.security.authentication.sides import client_security, client_tls, server_tls
from kbroker.security.authentication.tls.authority import Authority
from kbroker.wire.messages.create_delegation_token import (
    CreateDelegationTokenRequest,
    CreateDelegationTokenResponse,
)
from tests.sim.simulator.cluster import simulate

from .secured_broker import (
    SCRAM,
    TRUST,
    identity,
    login,
    node_settings,
    principal_name,
)


@pytest.mark.parametrize("controller_protocol", ["SSL", "SASL_PLAINTEXT"])
def test_nodes_replicate_and_forward_requests_across_reauthentication(controller_protocol, caplog):
    async def story(cluster):
        def connecting(credentials):
            properties = {"security.protocol": "SASL_SSL", **TRUST, **credentials}
            return secured(cluster.here.open_stream, client_security(properties, None))

        await cluster.ready()
        async with connect([("node2", 9092)], connecting(login("PLAIN", "bob"))) as client:
            await topics.create_topic(client, "t", 2, 2, {})
            await trio.sleep(7)
            await client.refresh(["t"])
            assert [len(each.isr) for each in client.topics["t"].partitions] == [2, 2]
            token = await client.ask(
                2, CreateDelegationTokenRequest(), CreateDelegationTokenResponse
            )
        holder = login(SCRAM, token.token_id, b64encode(token.hmac).decode(), tokenauth="true")
        assert (
            await principal_name(await Connection.open("node1", 9092, connecting(holder))) == "bob"
        )

    simulate(story, nodes=2, settings=lambda node_id: node_settings(node_id, controller_protocol))
    assert "session has expired" not in caplog.text


def test_a_node_with_a_wrong_password_does_not_become_ready_and_logs_one_error(caplog):
    async def story(cluster):
        await cluster.ready(1)
        await trio.sleep(2)
        assert not cluster.node(2).is_ready

    simulate(story, nodes=2, settings=lambda node_id: node_settings(node_id, "SASL_SSL", "wrong"))
    (error,) = [each.message for each in caplog.records if each.levelname == "ERROR"]
    assert "node1:9093: Authentication failed: Invalid username or password" in error


def test_the_startup_tls_check_refuses_untrusted_stores_and_keeps_hostname_verification():
    settings = SecuritySettings(identity("CN=a") | TRUST)
    client = client_tls(settings, "SSL")
    server_tls(settings, "SSL").check_client(client)
    assert client.check_hostname
    stranger = SecuritySettings(identity("CN=a", (), Authority()))
    with pytest.raises(ConfigError, match="cannot connect to each other"):
        server_tls(stranger, "SSL").check_client(client)
