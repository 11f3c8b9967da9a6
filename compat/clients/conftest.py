"""The four stock clients, and a topic made with the tools of one of them."""

from typing import TYPE_CHECKING

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec  # type: ignore[attr-defined]
from confluent_kafka.cimpl import NewTopic

from kbroker.compat import login
from kbroker.compat.clients.java_client import JavaClient
from kbroker.compat.kit.waiting import comes_to
from kbroker.compat.patience import patience
from kbroker.compat.placing import await_everywhere
from kbroker.compat.plugin import missing_java
from kbroker.compat.raw import Connector
from kbroker.compat.reports.items import CLIENTS

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from kbroker.compat.brokers import Broker
    from kbroker.compat.clients.records import StockClient


@pytest.fixture(scope="session")
def java(java_classes: Path) -> Iterator[JavaClient]:
    client = JavaClient(java_classes)
    yield client
    client.close()


@pytest.fixture(scope="session")
def clients(request: pytest.FixtureRequest) -> dict[str, StockClient]:
    """Provide the stock clients by name. Java's is left out if Java is missing and optional."""
    # Imported here: pytest has no filter yet for their warnings when it loads a conftest.
    from kbroker.compat.clients.aiokafka_client import Aiokafka
    from kbroker.compat.clients.kafka_python import KafkaPython
    from kbroker.compat.clients.librdkafka import Librdkafka

    found: list[StockClient] = [KafkaPython(), Aiokafka(), Librdkafka()]
    if not (request.config.getoption("bootstrap") and missing_java(request.config)):
        found.append(request.getfixturevalue("java"))
    return {client.name: client for client in found}


@pytest.fixture(params=CLIENTS)
def client(request: pytest.FixtureRequest, clients: dict[str, StockClient]) -> StockClient:
    """Provide each stock client in turn."""
    return clients[request.param]


@pytest.fixture
def new_topic(broker: Broker, unique: Callable[[str], str]) -> Callable[..., str]:
    """`new_topic(partitions, **config)` makes a topic and gives its name; config keys have _."""

    def create(partitions: int = 1, **config: str) -> str:
        name = create_topic(
            broker.bootstrap, unique("topic"), partitions, connector=broker.connector, **config
        )
        await_everywhere(broker, name)
        return name

    return create


def create_topic(
    bootstrap: str,
    name: str,
    partitions: int = 1,
    *,
    connector: Connector | None = None,
    **config: str,
) -> str:
    """Create a topic and return its name; config keys have _ for Kafka's dots.

    Apache Kafka answers before the partitions have their leaders: a client that sends several
    batches at once would see the first of them refused and the next ones taken. `connector`
    limits the wait on someone else's broker.
    """
    settings = {key.replace("_", "."): value for key, value in config.items()}
    admin = AdminClient({**login.for_librdkafka(bootstrap), "log_level": 0})
    topic = NewTopic(name, partitions, 1, config=settings)
    with patience(connector or Connector(guard=None), "librdkafka's topic") as timeout_s:
        admin.create_topics([topic], operation_timeout=30)[name].result(timeout_s)
    newest = OffsetSpec.latest()  # type: ignore[no-untyped-call]
    latest = {TopicPartition(name, index): newest for index in range(partitions)}
    comes_to(lambda: any(f.exception(30) for f in admin.list_offsets(latest).values()), False)
    return name
