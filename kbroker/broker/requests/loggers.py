"""The loggers whose levels clients see and set: the root logger and kbroker's own (KIP-412).

Kafka's usual names are further names of kbroker's loggers, so names of one logger share its level.
Loggers belong to the process. Brokers in the same process share them and their levels.
"""

import logging
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

ROOT: Final = "root"
TRACE: Final = "TRACE"
# Log4j's names, in the order in which Kafka lists them.
LEVELS: Final[Mapping[str, int]] = {
    "DEBUG": logging.DEBUG,
    "ERROR": logging.ERROR,
    "FATAL": logging.CRITICAL,
    "INFO": logging.INFO,
    TRACE: logging.NOTSET + 1,
    "WARN": logging.WARNING,
}

# Each of Kafka's names, and the logger that reports on the same work.
KAFKA_NAMES: Final[Mapping[str, str]] = {
    "kafka": "kbroker",
    "kafka.authorizer.logger": "kbroker.authorizer",
    "kafka.cluster.Partition": "kbroker.partition",
    "kafka.controller": "kbroker.controller",
    "kafka.coordinator.transaction.TransactionCoordinator": "kbroker.transactions",
    "kafka.log.LogCleaner": "kbroker.cleaner",
    "kafka.log.LogManager": "kbroker.logs",
    "kafka.network.Processor": "kbroker.connection",
    "kafka.network.SocketServer": "kbroker.server",
    "kafka.request.logger": "kbroker.requests",
    "kafka.server.BrokerServer": "kbroker.broker",
    "kafka.server.ControllerServer": "kbroker.quorum",
    "kafka.server.KafkaApis": "kbroker.requests",
    "kafka.server.KafkaRequestHandler": "kbroker.requests",
    "kafka.server.ReplicaManager": "kbroker.replication",
    "org.apache.kafka": "kbroker",
    "org.apache.kafka.controller": "kbroker.controller",
    "org.apache.kafka.coordinator.group.GroupCoordinatorService": "kbroker.groups",
    "org.apache.kafka.storage.internals.log.LogCleaner": "kbroker.cleaner",
    "org.apache.kafka.storage.internals.log.LogManager": "kbroker.logs",
    "state.change.logger": "kbroker.publisher",
}

_OWN: Final = "kbroker"
# --log-level can choose OFF, but clients cannot.
_NAMES: Final = {level: name for name, level in LEVELS.items()} | {logging.CRITICAL + 1: "OFF"}


def levels() -> dict[str, str]:
    """Return the name of each logger's effective level."""
    own = filter(_is_own, logging.root.manager.loggerDict)
    names = (ROOT, *sorted({*own, *KAFKA_NAMES, *KAFKA_NAMES.values()}))
    return {name: _NAMES.get(get(name).getEffectiveLevel(), TRACE) for name in names}


def is_known(name: str) -> bool:
    """Return True for the names that `levels` has."""
    if name == ROOT or name in KAFKA_NAMES or name in KAFKA_NAMES.values():
        return True
    return _is_own(name) and name in logging.root.manager.loggerDict


def get(name: str) -> logging.Logger:
    return logging.getLogger(None if name == ROOT else KAFKA_NAMES.get(name, name))


def _is_own(name: str) -> bool:
    return name.partition(".")[0] == _OWN
