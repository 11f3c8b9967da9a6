"""The static keys that are kept with a broker's data. None is a secret, an address or a path."""

from typing import TYPE_CHECKING, Final

from kbroker.config.broker_values import BROKER_KEYS

if TYPE_CHECKING:
    from collections.abc import Mapping

_PREFIXES: Final = (
    *("log.", "compression.", "message.max.bytes", "min.insync.replicas", "unclean.leader."),
    *("group.", "offsets.", "share.", "transaction.", "unstable.", "authorizer.class.name"),
)
_OWN: Final = ("kbroker.release", "kbroker.max.decompressed.batch.bytes")
_PATHS: Final = ("log.dir", "log.dirs")


def kept_keys(keys: Mapping[str, str]) -> dict[str, str]:
    """Select the defaults of topics and groups, and the keys that reading the data needs."""
    return {
        name: str(text)
        for name, text in keys.items()
        if name in _OWN or (name in BROKER_KEYS and name.startswith(_PREFIXES))
        if name not in _PATHS
    }
