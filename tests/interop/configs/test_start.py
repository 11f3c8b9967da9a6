"""kbroker's startup accepts and refuses the same settings as Kafka's KafkaConfig."""

from typing import TYPE_CHECKING

from kbroker.compat import apache
from kbroker.config.broker import BrokerConfig
from kbroker.config.errors import ConfigError
from kbroker.config.parsers.listeners import advertised_listeners
from tests.interop.configs.candidates import BASE, candidates

if TYPE_CHECKING:
    from collections.abc import Mapping

    from tests.interop.configs.kafka_configs import KafkaConfigs


RELEASE = apache.chosen()

# Values that only one of the two accepts, on purpose. None means every value.
CHOICES: Mapping[str, tuple[str, ...] | None] = {
    # Every class but StandardAuthorizer is refused.
    "authorizer.class.name": None,
    # There are no Java classes to look for.
    "group.consumer.assignors": None,
    "group.share.assignors": None,
    "group.streams.assignors": None,
    "replica.selector.class": None,
    # Not set: a quorum of one.
    "controller.quorum.voters": ("", " "),
    # There is no controller listener, so there need be none; a port is below 65536.
    "listeners": (
        *("PLAINTEXT://:9092", "PLAINTEXT://a:1", "PLAINTEXT://a:65536,CONTROLLER://b:2"),
    ),
    "controller.listener.names": ("CONTROLLER,X",),
    # No host, and no number of connections.
    "max.connections.per.ip.overrides": (":5", "a:-1"),
    # No address to tell a client.
    "advertised.listeners": ("PLAINTEXT://[::]:1",),
}
if RELEASE.has_key("BROKER", "zookeeper.connect"):
    # These pass KafkaConfig of 3.9, and fail or do harm later. kbroker refuses them at once.
    _TIMES = ("append.linger", "election.backoff.max", "election.timeout", "fetch.timeout")
    CHOICES = {
        **CHOICES,
        **{
            f"controller.quorum.{name}.ms": ("-1", "-2147483648", "-2147483647")
            for name in (*_TIMES, "request.timeout", "retry.backoff")
        },
        "controller.quorum.voters": ("", " ", "1@ h:1"),
        "controller.quorum.bootstrap.servers": ("h h:1",),
        "metadata.log.segment.bytes": ("12", "13"),
        "metadata.log.segment.min.bytes": ("2147483646", "2147483647"),
        "num.replica.fetchers": ("-1", "0", "-0", "-2147483648", "-2147483647"),
    }
# For these, only the refusal is compared. kbroker has its own message where Apache Kafka reports an
# internal exception (`begin 0, end -1, length 1`), or a feature is not built.
OWN_WORDS = {
    *("node.id", "process.roles", "controller.quorum.voters", "controller.listener.names"),
    *("listeners", "advertised.listeners", "listener.security.protocol.map"),
    *("max.connections.per.ip.overrides", "inter.broker.listener.name", "log.cleaner.threads"),
    *("early.start.listeners", "control.plane.listener.name"),
    "zookeeper.metadata.migration.enable",
}


def starts(settings: Mapping[str, str]) -> str | None:
    """Return kbroker's startup error for these settings, or None if they are valid."""
    try:
        advertised_listeners(BrokerConfig({**settings, "kbroker.release": RELEASE.name}))
    except ConfigError as error:
        return str(error)
    return None


def test_startup_fails_for_the_same_config_values_as_in_kafka(kafka: KafkaConfigs) -> None:
    differences: list[str] = []
    chosen = set()
    for name in RELEASE.keys("BROKER"):
        theirs = RELEASE.key("BROKER", name)
        if theirs.type == "CLASS":
            continue
        for text in candidates(name, theirs):
            settings = {**BASE, name: text}
            answer, said = starts(settings), kafka.start(settings)
            if said is not None:
                said = said.removeprefix("requirement failed: ").replace("equals to", "equal to")
            differs = answer != said
            if name in OWN_WORDS:
                differs = (answer is None) != (said is None)
            allowed = CHOICES.get(name, ())
            if differs and (allowed is None or text in allowed):
                chosen.add(name)
            elif differs:
                differences.append(f"{name}={text!r}: {answer!r} for {said!r}")
    assert not differences, "\n".join(differences)
    assert chosen == {name for name in CHOICES if name in RELEASE.keys("BROKER")}
