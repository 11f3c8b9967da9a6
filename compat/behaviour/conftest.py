"""Connections to the broker, and a group and transactional producers on it."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.groups import coordinate
from kbroker.compat.behaviour.topic_requests import make_topic
from kbroker.compat.behaviour.transactions import TransactionalProducer
from kbroker.compat.served import NotServed

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.compat.brokers import Broker
    from kbroker.compat.raw import RawClient

    NewProducer = Callable[..., TransactionalProducer]

PAUSES = ("log.retention.check.interval.ms", "log.initial.task.delay.ms", "log.cleaner.backoff.ms")
HASTY = dict.fromkeys(PAUSES, "200")


@pytest.fixture
def raw(broker: Broker) -> Iterator[RawClient]:
    with broker.connect() as client:
        yield client


@pytest.fixture(scope="session")
def cleaning_broker(request: pytest.FixtureRequest, broker: Broker) -> Iterator[Broker]:
    """Provide the broker at --bootstrap, or else a new one that compacts and deletes at once."""
    own = request.getfixturevalue("start_broker")(HASTY) if broker.controllable else None
    yield own or broker
    if own:
        own.wipe()


@pytest.fixture
def cleaning(cleaning_broker: Broker) -> Iterator[RawClient]:
    with cleaning_broker.connect() as client:
        yield client


@pytest.fixture
def topic(raw: RawClient, unique: Callable[[str], str]) -> str:
    make_topic(raw, name := unique("topic"))
    return name


@pytest.fixture
def group(raw: RawClient, unique: Callable[[str], str]) -> str:
    name = unique("group")
    coordinate(raw, name)
    return name


@pytest.fixture
def connect(broker: Broker) -> Iterator[Callable[[], RawClient]]:
    """Provide a function that opens more connections, since a waiting join blocks its own."""
    opened: list[RawClient] = []

    def new() -> RawClient:
        opened.append(broker.connect())
        return opened[-1]

    yield new
    for one in opened:
        one.close()


@pytest.fixture(params=[1, 2], ids=["TV1", "TV2"])
def transaction_version(request: pytest.FixtureRequest, transactions: int) -> int:
    """Provide the transaction.version that the client uses. Brokers at 2 also serve version 1."""
    version: int = request.param
    if version > max(transactions, 1):
        reason = f"transaction.version {version} is not finalized"
        raise pytest.skip.Exception(reason) from NotServed
    return version


@pytest.fixture
def new_producer(
    raw: RawClient, unique: Callable[[str], str], transaction_version: int
) -> Iterator[NewProducer]:
    """Provide a factory of transactional producers, and abort open transactions afterwards."""
    made: list[TransactionalProducer] = []

    def new(transactional_id: str | None = None, timeout_ms: int = 60_000) -> TransactionalProducer:
        name = transactional_id or unique("transactional")
        made.append(TransactionalProducer(raw, name, transaction_version, timeout_ms))
        return made[-1]

    yield new
    for one in made:
        if one.is_open:
            one.init()
