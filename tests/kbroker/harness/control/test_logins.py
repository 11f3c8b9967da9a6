"""The faults that refuse logins, and that replace the certificate."""

import pytest
from confluent_kafka import KafkaError, Producer

from kbroker.compat.kit.waiting import until
from kbroker.testing import InvalidArgument, Rule, broker, cluster

from .clients import Clients, send, values

OAUTH = {
    "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
    "listener.security.protocol.map": "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "security.inter.broker.protocol": "SASL_PLAINTEXT",
    "sasl.enabled.mechanisms": "OAUTHBEARER",
    "sasl.mechanism.inter.broker.protocol": "OAUTHBEARER",
    "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config": (
        "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;"
    ),
}
WITH_TOKEN = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "OAUTHBEARER",
    "enable.sasl.oauthbearer.unsecure.jwt": True,
    "sasl.oauthbearer.config": "principal=alice",
}


@pytest.fixture(scope="module")
def secure():
    with broker(topics=["t"], secure=True) as started:
        yield started


def refused(kafka, login, code):
    """Return a new producer once it has reported an error, and the error's text."""
    errors = []
    producer = Producer(Clients(kafka).config(**login) | {"error_cb": errors.append})

    def texts():
        producer.poll(0.01)
        return [each.str() for each in errors if each.code() == code]

    until(texts)
    return producer, texts()[0]


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-512"])
def test_a_refused_login_looks_like_a_wrong_password_and_succeeds_later(secure, mechanism):
    login = secure.client_settings() | {"sasl.mechanism": mechanism}
    _, wrong = refused(secure, login | {"sasl.password": "wrong"}, KafkaError._AUTHENTICATION)
    earlier = Clients(secure).producer(**login)
    assert send(earlier, "t", b"a") is None
    with secure.faults.refuse_logins() as rule:
        producer, text = refused(secure, login, KafkaError._AUTHENTICATION)
        assert text.partition(" (after")[0] == wrong.partition(" (after")[0]
        assert send(earlier, "t", b"b") is None
        assert rule.hits > 0
        assert isinstance(secure.faults.list()[0], Rule)
    assert send(producer, "t", b"c") is None


def test_a_refused_token_is_invalid_for_one_client_only():
    with broker(topics=["t"], settings=OAUTH) as kafka:
        kafka.faults.refuse_logins(client_id="a")
        _, text = refused(kafka, WITH_TOKEN | {"client.id": "a"}, KafkaError._AUTHENTICATION)
        assert "invalid_token" in text
        assert send(Clients(kafka).producer(**WITH_TOKEN), "t", b"b") is None


def test_an_untrusted_certificate_fails_handshakes_until_it_is_removed(secure):
    with secure.faults.untrusted_certificate() as rule:
        producer, text = refused(secure, secure.client_settings(), KafkaError._SSL)
        assert "certificate verify failed" in text
        assert rule.hits > 0
    assert send(producer, "t", b"a") is None


def test_a_broker_without_security_refuses_both_faults(kafka):
    with pytest.raises(InvalidArgument, match="No listener has SASL"):
        kafka.faults.refuse_logins()
    with pytest.raises(InvalidArgument, match="No listener has TLS"):
        kafka.faults.untrusted_certificate()


@pytest.mark.full
def test_nodes_still_log_in_to_each_other():
    with cluster(topics=["t:1"], secure=True) as kafka:
        rule = kafka.faults.refuse_logins()
        kafka.stop(2)
        kafka.produce("t", [b"a"])
        kafka.start(2)
        kafka.wait.isr("t")
        assert (values(kafka, "t"), rule.hits) == ([b"a"], 0)
