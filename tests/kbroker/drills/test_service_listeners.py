"""Each service of a system has a listener of its own, which tells the drill who sent a request."""

import pytest
import trio
from confluent_kafka import KafkaException, Producer

from kbroker.common.inputs import UserError
from kbroker.drills.options import Options
from kbroker.drills.options.services import ServiceOptions
from kbroker.drills.sandbox import open_sandbox
from kbroker.harness.check.events import Written
from kbroker.harness.control.operations import perform, requests
from kbroker.local.cluster.layout import FreePorts
from kbroker.local.secure import SECURE_DIR
from kbroker.testing.clients import client_settings

SERVICES = [ServiceOptions(name=name, command=["true"]) for name in ("orders", "payments")]
BOOTSTRAP = "KAFKA_BOOTSTRAP_SERVERS"
ON_BOTH = pytest.mark.parametrize("nodes", [None, pytest.param(3, marks=pytest.mark.slow)])


def system(settings=(), **options):
    keys = {"num.partitions": "3", **dict(settings)}
    return Options(command=[], is_service=True, named_services=SERVICES, settings=keys, **options)


def produce(environment, topic, settings=()):
    """Write to each partition, and return the brokers' addresses as the client was told them."""
    producer = Producer({**dict(settings), "bootstrap.servers": environment[BOOTSTRAP]})
    errors = []
    for partition in range(3):
        producer.produce(
            topic, b"v", partition=partition, on_delivery=lambda e, _: errors.append(e)
        )
    producer.flush(60)
    assert errors == [None] * 3
    return {f"{each.host}:{each.port}" for each in producer.list_topics(topic, 60).brokers.values()}


@ON_BOTH
async def test_events_facts_and_journal_name_the_listener_of_the_service_that_wrote(nodes):
    events, asked = [], []

    async def note(facts):
        asked.append(facts)

    async with open_sandbox(system(nodes=nodes)) as sandbox:
        sandbox.monitor.listen(events.append)
        sandbox.monitor.intercept(note)
        for name, environment in {**sandbox.environments, "script": sandbox.environment}.items():
            told = await trio.to_thread.run_sync(produce, environment, name)
            assert told == set(environment[BOOTSTRAP].split(","))
        outcome = await sandbox.checking.outcome(is_final=True)
        journal = (await requests.find(sandbox.hub, api="Produce"))["requests"]

    expected = {*sandbox.listeners.items(), ("script", "PLAINTEXT")}
    assert len({listener for _, listener in expected}) == 3
    assert {(e.place.topic, e.by.listener) for e in events if isinstance(e, Written)} == expected
    assert {(e.topics[0], e.listener) for e in asked if e.api == "Produce"} == expected
    assert {(e["topics"][0], e["listener"]) for e in journal} == expected
    for topic, listener in expected:
        assert [(e.rule, e.topic) for e in outcome.findings_of(listener)] == [
            ("risky-setting", topic)
        ]


async def write_as_payments(sandbox, settings=()):
    """Return the addresses that the second service is told, once it has written through them."""
    environment = sandbox.environments["payments"]
    told = await trio.to_thread.run_sync(produce, environment, "out", settings)
    (last,) = (await requests.find(sandbox.hub, api="Produce", last=1))["requests"]
    assert last["listener"] == sandbox.listeners["payments"]
    return told


async def test_a_single_service_gets_no_further_listener():
    async with open_sandbox(Options(command=["true"], is_service=True)) as sandbox:
        assert (sandbox.listeners, sandbox.environments) == ({}, {})
        assert sandbox.hub.modes.protocols == ("PLAINTEXT",)


@pytest.mark.parametrize("release", ["4.4", "3.9"])
async def test_a_services_listener_has_the_advertised_host_of_the_first_one(release):
    with FreePorts(1) as free:
        port = free.ports[0].clients
        settings = {
            "kbroker.release": release,
            "listeners": f"OUTER://127.0.0.1:{port},INNER://127.0.0.1:0",
            "advertised.listeners": f"OUTER://localhost:{port},INNER://127.0.0.1:0",
            "listener.security.protocol.map": "OUTER:PLAINTEXT,INNER:PLAINTEXT",
            "inter.broker.listener.name": "INNER",
        }
        async with open_sandbox(system(settings)) as sandbox:
            own = sandbox.environments["payments"][BOOTSTRAP]
            assert sandbox.environment[BOOTSTRAP] == f"127.0.0.1:{port}" != own
            assert await write_as_payments(sandbox) == {own.replace("127.0.0.1", "localhost")}


@pytest.mark.slow
async def test_the_services_listeners_of_a_cluster_are_on_the_host_that_the_user_chose():
    async with open_sandbox(system(nodes=3, host="localhost")) as sandbox:
        told = await write_as_payments(sandbox)
        assert told == set(sandbox.environments["payments"][BOOTSTRAP].split(","))
        assert {each.partition(":")[0] for each in told} == {"localhost"}


async def test_an_advertised_port_that_something_must_forward_is_refused():
    settings = {"advertised.listeners": "PLAINTEXT://localhost:19092"}
    with pytest.raises(UserError, match=r"cannot give PLAINTEXT another port \(19092\)"):
        async with open_sandbox(system(settings)):
            pass


async def test_a_services_listener_has_the_logins_of_the_first_ones_jaas_section(tmp_path):
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    jaas = tmp_path / "jaas.conf"
    jaas.write_text(f'outer.KafkaServer {{ {module} required user_ann="secret"; }};')
    settings = {
        "listeners": "OUTER://127.0.0.1:0,PLAINTEXT://127.0.0.1:0",
        "listener.security.protocol.map": "OUTER:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT",
        "listener.name.outer.sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256",
        "kbroker.jaas.file": str(jaas),
    }
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
    async with open_sandbox(system(settings)) as sandbox:
        await write_as_payments(
            sandbox, login | {"sasl.username": "ann", "sasl.password": "secret"}
        )


@pytest.mark.slow
@ON_BOTH
async def test_faults_of_logins_and_certificates_reach_a_services_secure_listener(nodes, tmp_path):
    def look_up(settings):
        Producer(settings).list_topics(timeout=0.5)

    async with open_sandbox(system({SECURE_DIR: str(tmp_path)}, nodes=nodes)) as sandbox:
        servers = sandbox.environments["payments"][BOOTSTRAP]
        settings = client_settings(servers, str(tmp_path), "librdkafka", "admin")
        await write_as_payments(sandbox, settings)
        for call_fault in ("faults.refuse_logins", "faults.untrusted_certificate"):
            rule = {"rule": (await perform(sandbox.hub, call_fault, {}))["id"]}
            while not (await perform(sandbox.hub, "faults.get", rule))["hits"]:
                with pytest.raises(KafkaException):
                    await trio.to_thread.run_sync(look_up, settings)
            await perform(sandbox.hub, "faults.remove", rule)


@pytest.mark.slow
async def test_a_services_listeners_follow_their_nodes_through_restarts_and_new_addresses():
    async with open_sandbox(system({"kbroker.release": "4.3"}, nodes=3)) as sandbox:
        before = await write_as_payments(sandbox)
        await perform(sandbox.hub, "change_release", {"release": "4.4", "node": 1})
        await perform(sandbox.hub, "swap_addresses", {"node": 2, "other": 3})
        assert await write_as_payments(sandbox) == before
        await perform(sandbox.hub, "change_address", {"node": 3})
        assert len(await write_as_payments(sandbox) - before) == 1
