"""Clients of the newer group protocols fail on release 3.9 as they do on Apache Kafka 3.9.1."""

import logging
import subprocess
from typing import TYPE_CHECKING, Any

import pytest
from confluent_kafka import Consumer, ShareConsumer

from kbroker.common.releases.release import NEWEST, RELEASES
from kbroker.compat import apache
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.clients.conftest import create_topic
from kbroker.compat.kit.waiting import attempts

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess

OLD = RELEASES["3.9"]
TOPIC = "orders"

pytestmark = pytest.mark.own_broker


@pytest.fixture(scope="module", params=["kbroker", pytest.param("apache", marks=pytest.mark.full)])
def old(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[BrokerProcess]:
    folder = tmp_path_factory.mktemp("old")
    broker: BrokerProcess
    if request.param == "kbroker":
        broker = Kbroker(folder, release=OLD)
    else:
        broker = ApacheKafka(folder, version=OLD.version)
    try:
        broker.start()
        create_topic(broker.bootstrap, TOPIC)
        yield broker
    finally:
        broker.wipe()


@pytest.mark.java
@pytest.mark.skipif(
    apache.chosen() is not NEWEST, reason="the texts are those of the newest client"
)
def test_javas_consumers_of_both_newer_protocols_throw_kafkas_exceptions(
    old: BrokerProcess, java_classes: Path
) -> None:
    command = apache.java_command(
        "FirstFailure", old.bootstrap, TOPIC, "60", flags=apache.SHORT_RUN, classes=java_classes
    )
    done = subprocess.run(command, capture_output=True, text=True, timeout=180, check=True)
    thrown = "org.apache.kafka.common.errors.UnsupportedVersionException: The cluster does not"
    assert done.stdout.splitlines() == [
        f"{thrown} support the new CONSUMER group protocol. Set group.protocol=classic on the "
        "consumer configs to revert to the CLASSIC protocol until the cluster is upgraded.",
        f"{thrown} support the share group protocol using ShareGroupHeartbeat API version 1 or "
        "later. This version of the API was introduced in Apache Kafka v4.1.",
    ]


@pytest.mark.parametrize(
    ("kind", "config", "api"),
    [
        (Consumer, {"group.protocol": "consumer"}, "ConsumerGroupHeartbeat"),
        (ShareConsumer, {}, "ShareGroupHeartbeat"),
    ],
    ids=["consumer", "share"],
)
def test_librdkafka_gets_nothing_and_logs_the_missing_api(
    old: BrokerProcess,
    caplog: pytest.LogCaptureFixture,
    kind: type[Any],
    config: dict[str, str],
    api: str,
) -> None:
    caplog.set_level(logging.DEBUG, __name__)
    logged = {"debug": "cgrp", "logger": logging.getLogger(__name__)}
    consumer = kind({"bootstrap.servers": old.bootstrap, "group.id": "g", **logged, **config})
    try:
        consumer.subscribe([TOPIC])
        for _ in attempts(lambda: caplog.text):
            assert not consumer.poll(0.05)
            if f"not supported by broker: {api}Request not supported by broker" in caplog.text:
                break
    finally:
        consumer.close()
