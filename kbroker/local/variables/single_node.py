"""The replicas of the internal topics for a node that other images would set up as a single one.

Confluent's confluent-local and Bitnami's older images fill in the roles and the voters of a single
node, and give the internal topics one replica. With Kafka's three, no group would ever work.
"""

from typing import TYPE_CHECKING, Final

from kbroker.config.files.listener_texts import VOTERS, controller_name, entries, name_of

if TYPE_CHECKING:
    from collections.abc import Mapping

OFFSETS_REPLICAS: Final = "offsets.topic.replication.factor"
ONE_REPLICA: Final = dict.fromkeys(
    (
        *(OFFSETS_REPLICAS, "transaction.state.log.replication.factor"),
        *("transaction.state.log.min.isr", "share.coordinator.state.topic.replication.factor"),
        "share.coordinator.state.topic.min.isr",
    ),
    "1",
)


def is_only_controller(keys: Mapping[str, str]) -> bool:
    """Return True if the node is a broker with a controller listener, and names no other voter."""
    roles = entries(keys.get("process.roles", "")) or ["broker", "controller"]
    quorum = keys.get(VOTERS) or keys.get("controller.quorum.bootstrap.servers", "")
    names = map(name_of, entries(keys.get("listeners", "")))
    return len(roles) > 1 and len(entries(quorum)) <= 1 and controller_name(keys) in names


def single_node_defaults(keys: Mapping[str, str]) -> dict[str, str]:
    """Return the keys to add if the roles or the quorum were left to the image."""
    has_quorum = keys.get(VOTERS) or keys.get("controller.quorum.bootstrap.servers")
    # Brokers that shared a ZooKeeper have no roles either, but their images have Kafka's defaults.
    is_complete = has_quorum and (keys.get("process.roles") or "zookeeper.connect" in keys)
    if is_complete or not is_only_controller(keys):
        return {}
    return {key: text for key, text in ONE_REPLICA.items() if key not in keys}
