"""IncrementalAlterConfigs, validate only: each key with each value, to brokers and controllers."""

import re
from contextlib import ExitStack
from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from kbroker.compat.kit import request_for
from kbroker.config import BrokerConfig
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.create_topics import (
    CreateTopicsResponse,
)
from kbroker.wire.messages.incremental_alter_configs import (
    IncrementalAlterConfigsResponse,
)
from tests.interop.configs.candidates import candidates
from tests.interop.quorum.nodes import nodes, started
from tests.kit.messages import set_configs
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.common.releases.release import ConfiguredResource
    from kbroker.compat.raw import RawClient
    from tests.interop.quorum.nodes import Node


RELEASE = apache.chosen()
TOPIC = "configured"
INVALID_REQUEST, UNKNOWN_SERVER_ERROR = 42, -1
# Kafka 3.9 stores a `match` that ends in a comma; kbroker refuses it.
EMPTY_PATTERN = "Illegal client matching pattern: "
WINDOW = 200  # requests in flight

# Without effect here, so any valid value is taken: there are no thread pools, no Java classes.
NO_LIMIT = {
    *("background.threads", "num.io.threads", "num.network.threads", "num.replica.fetchers"),
    *("num.recovery.threads.per.data.dir", "log.cleaner.threads", "metric.reporters"),
    *("remote.log.manager.copier.thread.pool.size", "remote.log.reader.threads"),
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.follower.thread.pool.size",
}
# Listeners are fixed at the start; invalid providers and hosts are refused.
REFUSED = {
    *("listeners", "advertised.listeners", "listener.security.protocol.map", "config.providers"),
    "max.connections.per.ip.overrides",
}
# Kafka can change these while it runs. kbroker reads them only at the start, and must say so.
FIXED = {
    *("principal.builder.class", "ssl.engine.factory.class", "sasl.enabled.mechanisms"),
    *("sasl.jaas.config", "sasl.mechanism.inter.broker.protocol", "ssl.cipher.suites"),
    *("ssl.client.auth", "ssl.enabled.protocols", "ssl.endpoint.identification.algorithm"),
}
NOT_DYNAMIC = "Cannot update these configs dynamically"
# Apache Kafka reports an internal exception here, so the message differs.
OWN_WORDS = {"log.cleaner.threads"}
# Apache Kafka wraps some ConfigExceptions in another.
WRAPPED = re.compile(
    r"Invalid value org\.apache\.kafka\.common\.config\.ConfigException: (.*)"
    r" for configuration Invalid dynamic configuration"
)

Answer = tuple[int, str | None]


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Node]]:
    """Provide a node of kbroker and one of Apache Kafka, each a broker and a controller."""
    found = [
        nodes(tmp_path_factory.mktemp("node"), ours=frozenset(ours), count=1)[0]
        for ours in ([1], [])
    ]
    with started(found):
        for node in found:
            with connect_unguarded(node.host, node.port) as client:
                client.ask(request_for.create_topic(TOPIC), 7, CreateTopicsResponse)
        yield found


@pytest.fixture
def brokers(pair: list[Node]) -> Iterator[list[RawClient]]:
    with ExitStack() as stack:
        yield [stack.enter_context(connect_unguarded(node.host, node.port)) for node in pair]


def answers(
    client: RawClient, resource: ResourceType, name: str, changes: Sequence[tuple[str, str]]
) -> list[Answer]:
    found: list[Answer] = []
    sent: list[int] = []

    def receive() -> None:
        response = client.receive(sent.pop(0), 1, IncrementalAlterConfigsResponse)
        found.append((response.responses[0].error_code, response.responses[0].error_message))

    for key, text in changes:
        request = set_configs(resource, name, {key: text}, validate_only=True)
        sent.append(client.send(request, 1))
        if len(sent) == WINDOW:
            receive()
    while sent:
        receive()
    return found


def differs(key: str, is_class: bool, ours: Answer, theirs: Answer) -> bool:
    if key in FIXED and ours[0] == 0:
        return True
    if key in FIXED and ours[0] == INVALID_REQUEST and NOT_DYNAMIC in (ours[1] or ""):
        return False
    if is_class or key in NO_LIMIT:
        return ours[0] not in (0, theirs[0])
    if key == "interval.ms" and theirs[0] == UNKNOWN_SERVER_ERROR:
        return ours[0] == UNKNOWN_SERVER_ERROR  # Kafka 3.9 fails to parse it
    if key == "match" and not RELEASE.behaviour.tidies_lists:  # Kafka 3.9 does not trim the entry
        return ours[0] != theirs[0] and ours[1] != EMPTY_PATTERN
    if key in REFUSED:
        return ours[0] not in (INVALID_REQUEST, theirs[0])
    if key in OWN_WORDS:
        return ours[0] != theirs[0]
    code, message = theirs
    if message is not None:
        message = WRAPPED.sub(r"\1", message).removeprefix("requirement failed: ")
    return ours != (code, message)


@pytest.mark.full
@pytest.mark.parametrize(
    ("resource", "name"),
    [
        ("BROKER", "1"),
        ("BROKER", ""),
        ("TOPIC", TOPIC),
        ("GROUP", "g"),
        ("CLIENT_METRICS", "m"),
    ],
)
def test_dynamic_config_values_are_accepted_or_refused_as_by_apache_kafka(
    brokers: list[RawClient], resource: ConfiguredResource, name: str
) -> None:
    keys = {key: RELEASE.key(resource, key) for key in RELEASE.keys(resource)}
    if not keys:
        pytest.skip(f"this release has no configuration for a {resource}")
    changes = [
        (key, text)
        for key, facts in keys.items()
        for text in (candidates(key, facts) if facts.mode != "read-only" else ["1"])
    ]
    assert changes
    ours, theirs = (answers(client, ResourceType[resource], name, changes) for client in brokers)
    differences = [
        f"{key}={text!r}: {one} for {other}"
        for (key, text), one, other in zip(changes, ours, theirs, strict=True)
        if differs(key, keys[key].type == "CLASS", one, other)
    ]
    assert not differences, "\n".join(differences)


@pytest.mark.full
@pytest.mark.parametrize("name", ["1", ""], ids=["of a broker", "of the cluster"])
@pytest.mark.parametrize("prefix", ["", "listener.name.plaintext.", "listener.name.other.plain."])
@pytest.mark.parametrize("port", ["port", "controller_port"])
def test_each_dynamic_key_is_accepted_in_the_same_scopes_as_by_apache_kafka(
    pair: list[Node], port: str, prefix: str, name: str
) -> None:
    """Only keys that kbroker reads at the start may differ, and only by being refused."""
    config = BrokerConfig({"kbroker.release": RELEASE.name})
    keys = {key: RELEASE.key("BROKER", key) for key in RELEASE.keys("BROKER")}
    changes = [
        (prefix + key, text)
        for key, facts in keys.items()
        if facts.mode != "read-only"
        for text in (facts.default or "1", "neither a number nor a class")
    ]
    with ExitStack() as stack:
        clients = [
            stack.enter_context(connect_unguarded(each.host, getattr(each, port))) for each in pair
        ]
        ours, theirs = (answers(client, ResourceType.BROKER, name, changes) for client in clients)

    def is_intended(key: str, one: Answer, other: Answer) -> bool:
        base = key.removeprefix(prefix)
        if config.is_fixed(key) and one[0] == INVALID_REQUEST:
            return other[0] == INVALID_REQUEST or "dynamically" in (one[1] or "")
        # Kafka gives this message only on Java 25. On Java 17, it gives the same one as kbroker.
        if prefix and other[1] == "Invalid value 1 for configuration min.insync.replicas":
            return one[0] == other[0]
        return not differs(base if port == "port" else "", keys[base].type == "CLASS", one, other)

    differences = [
        f"{key}={text!r}: {one} for {other}"
        for (key, text), one, other in zip(changes, ours, theirs, strict=True)
        if one != other and not is_intended(key, one, other)
    ]
    assert len(changes) >= (178 if RELEASE.name == "3.9" else 201)  # 3.9 has fewer dynamic keys
    assert not differences, "\n".join(differences)
