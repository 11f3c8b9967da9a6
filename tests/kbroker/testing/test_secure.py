"""`secure=True`, with the settings that it returns for stock clients."""

import os
from functools import partial

import pytest
from confluent_kafka import Producer

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.testing import InvalidArgument, broker, cluster

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def produce(settings):
    errors = []
    producer = Producer({**settings, "log_level": 0})
    producer.produce("orders", b"value", on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_S)
    return [error and error.name() for error in errors]


@pytest.mark.parametrize(
    "start",
    [broker, partial(broker, in_process=True), pytest.param(cluster, marks=pytest.mark.full)],
    ids=["process", "thread", "cluster"],
)
def test_clients_log_in_with_the_returned_settings_even_after_a_reset(start):
    from kafka import KafkaAdminClient  # its import warns, so it needs the filter above

    with start(topics=["orders"], secure=True) as kafka:
        kafka.reset()
        settings = kafka.client_settings("librdkafka")
        assert produce(settings) == [None]
        assert produce(kafka.client_settings(user="alice")) == ["TOPIC_AUTHORIZATION_FAILED"]
        assert len(kafka.records("orders")) == 1
        admin = KafkaAdminClient(**kafka.client_settings("kafka-python"))
        assert "orders" in admin.list_topics()
        admin.close()
        assert settings["sasl.password"] not in repr(kafka.requests())
        with pytest.raises(InvalidArgument, match="alice"):
            kafka.client_settings(user="alise")
    assert not os.path.exists(kafka.secure_dir)
