"""What the keys of Kafka 3.9 do here, and the validators that only that release has.

Types, defaults and bounds are in the release's data (`by_release.py` reads them). A key that
the newest release lacks has no effect unless it has a sentence in `DOCS`.
"""

from typing import TYPE_CHECKING, Final

from kbroker.config.definition.validators import Constraint
from kbroker.config.errors import invalid_value

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.releases.release import Release
    from kbroker.config.definition.values import Value

DOCS: Final[Mapping[str, str]] = {
    "message.downconversion.enable": "Whether records are converted for Fetch versions 0 to 3.",
    "message.timestamp.difference.max.ms": "Replaces message.timestamp.before.max.ms and "
    "message.timestamp.after.max.ms where they have no limit.",
    "delegation.token.master.key": "The old name of delegation.token.secret.key.",
    "group.coordinator.new.enable": "Whether classic groups behave as in the new group "
    "coordinator, which the consumer protocol also turns on.",
    "inter.broker.protocol.version": "The metadata.version of a new cluster, unless "
    "zookeeper.connect is set.",
    "log.message.downconversion.enable": "The default of message.downconversion.enable.",
    "log.message.timestamp.difference.max.ms": "The default of "
    "message.timestamp.difference.max.ms.",
    "metadata.log.segment.min.bytes": "The lowest value of metadata.log.segment.bytes.",
}

VERSION_KEYS: Final = (
    *("inter.broker.protocol.version", "log.message.format.version", "message.format.version"),
)
POOL_KEYS: Final = (
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.expiration.thread.pool.size",
)


def version_constraint(text: str, release: Release) -> Constraint:
    """Return the validator of a version such as 2.8 or 3.0-IV1. `text` lists the full names."""
    names = text.strip("[]").split(", ")
    latest = release.metadata_level_names[max(release.metadata_level_names)]
    known = {*names, *(each.partition("-")[0] for each in names[: names.index(latest) + 1])}

    def check(name: str, value: Value) -> None:
        assert isinstance(value, str)
        if short_version(value) not in known:
            raise invalid_value(name, value, f"Version {value} is not a valid version")

    return Constraint(check, text)


def short_version(text: str) -> str:
    """Return a version without its patch number (MetadataVersion.fromVersionString)."""
    parts = text.rstrip(".").split(".")
    count = 3 if text.startswith("0.") else 2
    return text if len(parts) <= count else ".".join(parts[:count])


def pool_constraint(text: str) -> Constraint:
    """Return the validator of a thread pool's size, for which -1 selects another key."""

    def check(name: str, value: Value) -> None:
        assert isinstance(value, int)
        if value < -1 or value == 0:
            raise invalid_value(name, str(value), "Value can be -1 or greater than 0")

    return Constraint(check, text)
