"""The keys whose defaults in a container differ from those of `kbroker serve`."""

import os
from typing import TYPE_CHECKING, Final

from kbroker.config.files.listener_texts import PROTOCOL_MAP, protocols_in_use
from kbroker.local.variables.environment import derived_listeners
from kbroker.local.variables.single_node import single_node_defaults

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

DATA_DIRECTORY: Final = "/var/lib/kafka/data"
# Where compose files for other images mount their volume, and the log directory within it.
_OTHER_VOLUMES: Final = {
    "/bitnami": "/bitnami/kafka/data",
    "/bitnami/kafka": "/bitnami/kafka/data",
    "/bitnami/kafka/data": "/bitnami/kafka/data",
    "/kafka": "/kafka/kafka-logs",
    "/tmp/kafka-logs": "/tmp/kafka-logs",
    "/tmp/kraft-combined-logs": "/tmp/kraft-combined-logs",
}
# The listeners to which confluent-local gives a protocol by default.
_OF_CONFLUENT_LOCAL: Final = ("CONTROLLER", "PLAINTEXT", "PLAINTEXT_HOST")


def image_defaults(
    keys: Mapping[str, str], is_mount: Callable[[str], bool] = os.path.ismount
) -> dict[str, str]:
    """Return the keys to add to those that the user has set."""
    given = {key for key, value in keys.items() if value.strip()}
    defaults = single_node_defaults(keys)
    names = {*protocols_in_use(keys)}
    if PROTOCOL_MAP not in given and "PLAINTEXT_HOST" in names and names <= {*_OF_CONFLUENT_LOCAL}:
        defaults[PROTOCOL_MAP] = ",".join(f"{name}:PLAINTEXT" for name in _OF_CONFLUENT_LOCAL)
    if not given & {"log.dirs", "log.dir"}:
        mounted = (path for volume, path in _OTHER_VOLUMES.items() if is_mount(volume))
        defaults["log.dirs"] = next(mounted, DATA_DIRECTORY)
    if "listeners" in given:
        return defaults
    if "advertised.listeners" in given:
        # The broker reports malformed entries.
        derived = derived_listeners(keys["advertised.listeners"])
        return defaults if derived is None else defaults | {"listeners": derived}
    if "zookeeper.connect" in given and given & {"port", "advertised.host.name", "advertised.port"}:
        return defaults  # the broker makes its listeners from these keys of old releases
    defaults["listeners"] = "PLAINTEXT://0.0.0.0:9092"
    if not given & {"process.roles", "zookeeper.connect"}:
        # As in Apache's image without variables, for `docker run -p 9092:9092`.
        defaults["advertised.listeners"] = "PLAINTEXT://localhost:9092"
    return defaults
