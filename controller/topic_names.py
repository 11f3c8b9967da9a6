"""Which topic names are valid, and which topics are internal (Kafka's
org.apache.kafka.common.internals.Topic).
"""

from typing import Final

CLUSTER_METADATA: Final = "__cluster_metadata"
CONSUMER_OFFSETS: Final = "__consumer_offsets"
TRANSACTION_STATE: Final = "__transaction_state"
SHARE_GROUP_STATE: Final = "__share_group_state"

# Not __cluster_metadata: clients do not see it as a topic.
INTERNAL_TOPICS: Final = frozenset((CONSUMER_OFFSETS, TRANSACTION_STATE, SHARE_GROUP_STATE))
# A schema registry's topic. To brokers and in the protocol, it is an ordinary one.
SCHEMAS_TOPIC: Final = "_schemas"
# Through this ordinary topic, nodes that are started one by one agree on what a seed has written.
SEED_TOPIC: Final = "_kbroker_seed"

NAME_LENGTH_MAX: Final = 249

_LEGAL: Final = frozenset("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-")


class InvalidStoredName(ValueError):
    """A metadata record names a topic or partition that no controller would create."""


def invalid_topic_name(name: str) -> str | None:
    """Return Kafka's error message for an invalid topic name, or None if it is valid."""
    if not name:
        reason = "the empty string is not allowed"
    elif name in (".", ".."):
        reason = f"'{name}' is not allowed"
    elif len(name) > NAME_LENGTH_MAX:
        reason = f"the length of '{name}' is longer than the max allowed length {NAME_LENGTH_MAX}"
    elif not _LEGAL.issuperset(name):
        reason = (
            f"'{name}' contains one or more characters other than ASCII alphanumerics, "
            "'.', '_' and '-'"
        )
    else:
        return None
    return f"Topic name is invalid: {reason}"
