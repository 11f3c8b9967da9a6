"""Each stock client logs in by each mechanism, and is refused with wrong credentials."""

import asyncio
import gc
import ssl
import time
import warnings
from pathlib import Path

import confluent_kafka
import pytest

from kbroker.compat.apache import ToolError
from kbroker.compat.clients.conftest import create_topic
from kbroker.compat.kit.waiting import TIMEOUT_S, attempts
from tests.interop.authentication.secure_node import OAUTH
from tests.kbroker.security.authentication.secured_broker import MECHANISMS, PASSWORD, login

TOPIC = "logins"
CERTIFICATE = "certificate"
VALUE = bytes(range(256)) * 2000  # large enough to be sent from the segment file

pytestmark = pytest.mark.parametrize("mechanism", [*MECHANISMS, CERTIFICATE])


class Credentials:
    def __init__(self, node, files, mechanism, kind):
        self.mechanism = None if mechanism == CERTIFICATE else mechanism
        self.protocol = "SASL_SSL" if self.mechanism else "SSL"
        self.address = node.address(self.protocol)
        self.password = PASSWORD if kind == "right" else "bad sesame"
        self.ca, self.pem, self.token_file = (
            files / name for name in ("ca.pem", f"{kind}.pem", f"{kind}.jwt")
        )
        self.token = Path(self.token_file).read_text()

    def python_settings(self, token_provider):
        context = ssl.create_default_context(cafile=self.ca)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        context.load_cert_chain(self.pem)
        return {
            "bootstrap_servers": self.address,
            "security_protocol": self.protocol,
            "ssl_context": context,
            "sasl_mechanism": self.mechanism or "PLAIN",
            "sasl_plain_username": "alice",
            "sasl_plain_password": self.password,
            "sasl_oauth_token_provider": token_provider,
        }


@pytest.fixture(scope="module", autouse=True)
def _topic(node):
    create_topic(node.bootstrap, TOPIC)


@pytest.fixture(scope="module", autouse=True)
def _collect_refused_clients():
    """Collect the sockets that a refused kafka-python leaks, before they fail the whole run."""
    yield
    with warnings.catch_warnings(action="ignore", category=ResourceWarning):
        gc.collect()


@pytest.fixture
def right(node, files, mechanism):
    return Credentials(node, files, mechanism, "right")


@pytest.fixture
def wrong(node, files, mechanism):
    return Credentials(node, files, mechanism, "wrong")


def test_the_java_client_connects_only_with_valid_credentials(right, wrong, files, tools):
    def options(given):
        properties = {"security.protocol": given.protocol}
        if given.mechanism is None:
            properties |= {"ssl.keystore.type": "PEM", "ssl.keystore.location": given.pem}
        else:
            properties |= login(given.mechanism, password=given.password)
        if given.mechanism == "OAUTHBEARER":
            properties["sasl.login.callback.handler.class"] = (
                f"{OAUTH}.OAuthBearerLoginCallbackHandler"
            )
            properties["sasl.oauthbearer.token.endpoint.url"] = f"file:{given.token_file}"
        return (
            "--bootstrap-server",
            given.address,
            "--command-config",
            files.command_config(properties),
        )

    load = f"--topic {TOPIC} --num-records 3 --record-size 100000 --throughput -1"
    assert "3 records sent" in tools.run("producer-perf", *options(right), *load.split())
    with pytest.raises(ToolError, match="AuthenticationException"):
        tools.run("cluster", "cluster-id", *options(wrong))


def test_librdkafka_connects_only_with_valid_credentials(right, wrong):
    def settings(given):
        found = {
            "bootstrap.servers": given.address,
            "security.protocol": given.protocol,
            "ssl.ca.location": given.ca,
            "log_level": 0,
        }
        if given.mechanism is None:
            return found | {"ssl.key.location": given.pem, "ssl.certificate.location": given.pem}
        found["sasl.mechanism"] = given.mechanism
        if given.mechanism == "OAUTHBEARER":
            return found | {"oauth_cb": lambda _: (given.token, time.time() + 600)}
        return found | {"sasl.username": "alice", "sasl.password": given.password}

    offsets, errors = [], []
    producer = confluent_kafka.Producer(settings(right))
    producer.produce(TOPIC, VALUE, on_delivery=lambda _, message: offsets.append(message.offset()))
    producer.flush(TIMEOUT_S)
    consumer = confluent_kafka.Consumer(
        settings(right) | {"group.id": "g", "enable.auto.commit": False}
    )
    consumer.assign([confluent_kafka.TopicPartition(TOPIC, 0, offsets[0])])
    assert consumer.poll(TIMEOUT_S).value() == VALUE
    consumer.close()
    refused = confluent_kafka.Producer(settings(wrong) | {"error_cb": errors.append})
    for _ in attempts(lambda: errors):
        refused.poll(0.1)
        if any(each.name() == "_AUTHENTICATION" or "alert" in each.str() for each in errors):
            break


def test_kafka_python_connects_only_with_valid_credentials(right, wrong):
    import kafka
    from kafka.net.sasl.oauth import AbstractTokenProvider

    def send(given, patience_s):
        class Provider(AbstractTokenProvider):
            def token(self):
                return given.token

        producer = kafka.KafkaProducer(
            **given.python_settings(Provider()), bootstrap_timeout_ms=patience_s * 1000
        )
        try:
            return producer.send(TOPIC, VALUE).get(TIMEOUT_S)
        finally:
            producer.close()

    assert send(right, TIMEOUT_S).offset >= 0
    with pytest.raises(kafka.errors.KafkaError):
        send(wrong, 0.5)  # it retries until its time is over


def test_aiokafka_connects_only_with_valid_credentials(right, wrong):
    import aiokafka.abc

    async def send(given):
        class Provider(aiokafka.abc.AbstractTokenProvider):
            async def token(self):
                return given.token

        producer = aiokafka.AIOKafkaProducer(**given.python_settings(Provider()))
        try:
            await producer.start()
            return await producer.send_and_wait(TOPIC, VALUE)
        finally:
            await producer.stop()

    assert asyncio.run(send(right)).offset >= 0
    with pytest.raises(aiokafka.errors.KafkaError):
        asyncio.run(send(wrong))
