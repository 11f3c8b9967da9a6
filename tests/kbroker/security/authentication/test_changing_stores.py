"""Dynamic changes of key stores and trust stores, and the starts that follow them."""

from contextlib import contextmanager

import pytest
import trio
from cryptography import x509

from kbroker.broker.node.errors import StartupError
from kbroker.broker.node.registration import Registration
from kbroker.broker.node.security.authentication import NodeAuthentication
from kbroker.client.connection import Connection
from kbroker.client.errors import ClientError
from kbroker.client.security import secured
from kbroker.security.authentication.sides import client_security
from kbroker.security.authentication.tls.authority import Authority
from kbroker.wire.messages.alter_configs import (
    AlterConfigsRequest,
    AlterConfigsResource,
    AlterConfigsResponse,
)
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from tests.kit.messages import set_configs
from tests.sim.simulator.cluster import simulate

from .certificates import Issued, ca, pem
from .secured_broker import CA, TRUST, identity, running

OTHER_CA = Authority()
KEY_STORE, TRUST_STORE = "ssl.keystore.location", "ssl.truststore.location"
CAS = "ssl.truststore.certificates"
NO_INLINE = dict.fromkeys(("ssl.keystore.key", "ssl.keystore.certificate.chain", CAS))
FALLBACK = {"kbroker.ssl.fallback.enable": "true"}
ALICE, STRANGER = identity("CN=alice"), identity("CN=admin", (), OTHER_CA)
DELETE = 1


async def alter(connection, values, prefix="listener.name.in.", node_id=1):
    """Set the keys, or delete those with None. Return the error's message, or None."""
    texts = {prefix + key: value and str(value) for key, value in values.items()}
    request = set_configs(4, str(node_id), texts)
    for each in request.resources[0].configs:
        if each.value is None:
            each.config_operation = DELETE
    response = await connection.ask(request, IncrementalAlterConfigsResponse)
    return response.responses[0].error_message


@contextmanager
def unchecked():
    """Let values be stored as by a request to a controller's listener."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(NodeAuthentication, "check_update", lambda *_: None)
        yield


@pytest.fixture
def write(tmp_path):
    def written(name, text):
        (tmp_path / name).write_text(text, "utf-8")
        return tmp_path / name

    return written


@pytest.fixture
def stores(write):
    """The settings of a listener that has its stores in files, and requires certificates."""
    return NO_INLINE | {
        KEY_STORE: str(write("key", CA.issue("CN=broker", ["broker"]))),
        TRUST_STORE: str(write("trust", CA.certificate)),
        "ssl.client.auth": "required",
    }


async def assert_only_alice_gets_in(rig):
    assert await rig.name(ALICE) == "CN=alice"
    with pytest.raises(ClientError):
        await rig.name(STRANGER)


async def test_the_systems_cas_do_not_replace_an_emptied_trust_store(
    autojump_clock, monkeypatch, stores, write
):
    monkeypatch.setenv("SSL_CERT_FILE", str(write("system", OTHER_CA.certificate)))
    async with running("SSL", stores) as rig:
        assert "is empty" in await alter(await rig.open(ALICE), {TRUST_STORE: ""})
        await assert_only_alice_gets_in(rig)
    for key in (TRUST_STORE, CAS):
        with pytest.raises(StartupError, match=f"{key}: it is empty"):
            async with running("SSL", stores | {TRUST_STORE: None, key: ""}):
                pass


async def test_a_trust_store_is_neither_added_nor_removed_but_a_stored_one_holds_at_a_start(
    autojump_clock, stores
):
    path, settings = stores[TRUST_STORE], stores | {TRUST_STORE: None, "ssl.client.auth": "none"}
    async with running("SSL", settings) as rig:
        assert "cannot be added" in await alter(await rig.open(), {TRUST_STORE: path})
    with unchecked():
        async with running("SSL", settings, rig.machine) as rig:
            assert await alter(await rig.open(), {TRUST_STORE: path}) is None
    async with running("SSL", stores | {TRUST_STORE: None}, rig.machine) as rig:
        assert "cannot be removed" in await alter(await rig.open(ALICE), {TRUST_STORE: None})
        await assert_only_alice_gets_in(rig)


@pytest.mark.parametrize(
    ("years", "issuer_years", "reason"),
    [
        ((2020, 2021), (2020, 2099), "CN=broker has expired"),
        ((2098, 2099), (2020, 2099), "CN=broker is not yet valid"),
        ((2020, 2099), (2020, 2021), "CN=Sub has expired"),
    ],
)
async def test_a_new_certificate_must_be_valid_now(
    autojump_clock, stores, write, years, issuer_years, reason
):
    issuer = ca("Sub", ca(), years=issuer_years)
    names = x509.SubjectAlternativeName([x509.DNSName("broker")])
    own = Issued("broker", issuer, years=years, extensions=[names])
    async with running("SSL", stores) as rig:
        connection = await rig.open(ALICE)
        assert await alter(connection, {KEY_STORE: stores[KEY_STORE]}) is None
        path = write("key", own.key_pem + pem([own, issuer]))
        assert reason in await alter(connection, {KEY_STORE: path})
        await assert_only_alice_gets_in(rig)


async def test_the_subject_of_a_new_certificate_may_differ_in_case(autojump_clock, stores, write):
    async with running("SSL", stores) as rig:
        path = write("new", CA.issue("CN=Broker", ["broker"]))
        assert await alter(await rig.open(ALICE), {KEY_STORE: path}) is None


async def test_a_store_that_alter_configs_removes_by_omission_is_checked(
    autojump_clock, stores, write
):
    async with running("SSL", stores) as rig:
        connection = await rig.open(ALICE)
        path = write("new", CA.issue("CN=broker", ["broker", "alias"]))
        assert await alter(connection, {KEY_STORE: path}) is None
        resource = AlterConfigsResource(resource_type=4, resource_name="1", configs=[])
        request = AlterConfigsRequest(resources=[resource])
        (result,) = (await connection.ask(request, AlterConfigsResponse)).responses
        assert "lacks a subject alternative name" in result.error_message


async def test_another_key_can_be_set_while_a_store_is_half_written(autojump_clock, stores, write):
    async with running("SSL", stores) as rig:
        connection = await rig.open(ALICE)
        assert await alter(connection, {KEY_STORE: stores[KEY_STORE]}) is None
        path = write("key", "-----BEGIN ")
        assert await alter(connection, {"log.retention.ms": "1000000"}, prefix="") is None
        assert "private key" in await alter(connection, {KEY_STORE: path})
        path.unlink()
        assert await alter(connection, {"log.retention.ms": None}, prefix="") is None
        await assert_only_alice_gets_in(rig)


@pytest.mark.parametrize("cure", ["file", "fallback"])
async def test_a_damaged_dynamic_key_store_ends_the_start_until_it_is_cured(
    autojump_clock, stores, write, cure
):
    write("trust", CA.certificate + OTHER_CA.certificate)
    key = CA.issue("CN=broker", ["broker"])
    changes = {KEY_STORE: write("new key", key), TRUST_STORE: write("new trust", CA.certificate)}
    async with running("SSL", stores) as rig:
        assert await alter(await rig.open(ALICE), changes) is None
    write("new key", key[:100])
    with pytest.raises(StartupError, match=rf"in\.{KEY_STORE}.*kbroker.ssl.fallback.enable=true"):
        async with running("SSL", stores, rig.machine):
            pass
    if cure == "file":
        write("new key", key)
    else:
        async with running("SSL", stores | FALLBACK, rig.machine) as rig:
            assert await alter(await rig.open(ALICE), {KEY_STORE: None}) is None
    async with running("SSL", stores, rig.machine) as rig:
        await assert_only_alice_gets_in(rig)


async def test_a_stored_empty_trust_store_ends_the_start_until_it_is_unset(autojump_clock, stores):
    with unchecked():
        async with running("SSL", stores) as rig:
            assert await alter(await rig.open(ALICE), {TRUST_STORE: ""}) is None
    with pytest.raises(StartupError, match="is empty"):
        async with running("SSL", stores, rig.machine):
            pass
    async with running("SSL", stores | FALLBACK, rig.machine) as rig:
        assert await alter(await rig.open(ALICE), {TRUST_STORE: None}) is None
    async with running("SSL", stores, rig.machine) as rig:
        await assert_only_alice_gets_in(rig)


def node_settings(node_id):
    """Node 1 is a controller, and the others are brokers. All require certificates."""
    host = f"node{node_id}"
    return {
        "process.roles": "controller" if node_id == 1 else "broker",
        "listeners": "CONTROLLER://node1:9093" if node_id == 1 else f"IN://{host}:9092",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": "1@node1:9093",
        "inter.broker.listener.name": "IN",
        "listener.security.protocol.map": "IN:SSL,CONTROLLER:SSL",
        "ssl.client.auth": "required",
        **identity(f"CN={host}", [host]),
        **TRUST,
    }


async def open_to(cluster, host, port=9092, authority=CA):
    properties = {"security.protocol": "SSL", **TRUST, CAS: authority.certificate}
    security = client_security(properties | identity("CN=alice", (), authority), None)
    return await Connection.open(host, port, secured(cluster.here.open_stream, security))


def test_a_new_ca_between_brokers_is_refused_at_once_and_accepted_in_steps():
    async def story(cluster):
        await cluster.ready()
        connection = await open_to(cluster, "node2")
        key, trust = identity("CN=node2", ["node2"], OTHER_CA), {CAS: OTHER_CA.certificate}
        assert "previous stores" in await alter(connection, key | trust, node_id=2)
        for step in ({CAS: CA.certificate + OTHER_CA.certificate}, key, trust):
            assert await alter(connection, step, node_id=2) is None
            await trio.sleep(1)
        cluster.node(2).stop()
        await cluster.node(2).ended()
        cluster.node(2).start()
        await cluster.ready()
        await open_to(cluster, "node2", authority=OTHER_CA)

    simulate(story, nodes=2, settings=node_settings)


def test_without_client_certificates_no_step_of_a_change_of_ca_can_be_skipped():
    async def story(cluster):
        await cluster.ready()
        connection = await open_to(cluster, "node2")
        key, trust = identity("CN=node2", ["node2"], OTHER_CA), {CAS: OTHER_CA.certificate}
        both = {CAS: CA.certificate + OTHER_CA.certificate}
        assert "previous stores" in await alter(connection, both | key, node_id=2)
        assert await alter(connection, both, node_id=2) is None
        await trio.sleep(1)
        assert "previous stores" in await alter(connection, key | trust, node_id=2)

    simulate(story, nodes=2, settings=lambda i: node_settings(i) | {"ssl.client.auth": "none"})


def test_a_missing_store_that_is_unset_before_the_broker_registers_does_not_end_its_start(
    monkeypatch, write
):
    register = Registration.register

    async def register_late(*args, **keywords):
        await trio.sleep(4)
        await register(*args, **keywords)

    async def story(cluster):
        await cluster.ready()
        node, path = cluster.node(2), write("trust", CA.certificate)
        values = {TRUST_STORE: path, CAS: ""}
        assert await alter(await open_to(cluster, "node2"), values, node_id=2) is None
        await trio.sleep(1)
        node.kill()
        path.unlink()
        monkeypatch.setattr(Registration, "register", register_late)
        node.start()
        await trio.sleep(2)  # it reads the metadata meanwhile
        controller = await open_to(cluster, "node1", 9093)
        assert await alter(controller, dict.fromkeys(values), node_id=2) is None
        await cluster.ready()
        await open_to(cluster, "node2")

    simulate(story, nodes=2, settings=node_settings)


def test_the_key_with_which_a_broker_logs_in_to_controllers_keeps_its_subject():
    async def story(cluster):
        await cluster.ready()
        connection, prefix = await open_to(cluster, "node2"), "listener.name.controller."
        for key, reason in (
            (identity("CN=admin", ["node2"]), "ssl.allow.dn.changes"),
            (dict.fromkeys(ALICE, ""), "added or removed"),
        ):
            assert reason in await alter(connection, key, prefix, 2)

    simulate(story, nodes=2, settings=node_settings)


def test_a_controller_whose_dynamic_trust_store_is_missing_ends(write):
    async def story(cluster):
        node = cluster.node(1)
        await cluster.ready()
        await trio.sleep(1)
        path = write("trust", CA.certificate)
        connection = await open_to(cluster, "node1", 9093)
        values = {TRUST_STORE: path, CAS: ""}
        assert await alter(connection, values, "listener.name.controller.") is None
        node.stop()
        await node.ended()
        path.unlink()
        node.start()
        await node.ended()
        (error,) = node.errors
        assert isinstance(error, StartupError)
        assert "cannot read" in str(error)

    simulate(story, settings=node_settings)
