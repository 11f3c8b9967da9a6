"""The settings of a topic that elections depend on."""

from typing import TYPE_CHECKING, Final

from kbroker.controller.bootstrap import MIN_INSYNC_REPLICAS
from kbroker.wire.codes import CLUSTER_DEFAULT, ResourceType

if TYPE_CHECKING:
    from kbroker.controller.image.metadata_image import MetadataImage

    from .config_schema import ConfigSchema

UNCLEAN_ELECTION: Final = "unclean.leader.election.enable"


def topic_min_isr(
    image: MetadataImage, schema: ConfigSchema, topic: str, replication_factor: int
) -> int:
    """Return the topic's min.insync.replicas, capped at its replication factor."""
    values = _topic_values(image, topic)
    if MIN_INSYNC_REPLICAS not in values:
        # `schema` reads the broker's configuration, which lacks uncommitted changes.
        defaults = image.configs.get((ResourceType.BROKER, CLUSTER_DEFAULT), {})
        text = defaults.get(MIN_INSYNC_REPLICAS)
        if text is not None and schema.is_valid_broker_value(MIN_INSYNC_REPLICAS, text):
            values = defaults
    value = schema.topic_value(values, MIN_INSYNC_REPLICAS)
    return min(int(value), replication_factor)


def allows_unclean_election(image: MetadataImage, schema: ConfigSchema, topic: str) -> bool:
    """Return the topic's effective unclean.leader.election.enable."""
    return schema.topic_value(_topic_values(image, topic), UNCLEAN_ELECTION).lower() == "true"


def _topic_values(image: MetadataImage, topic: str) -> dict[str, str]:
    return image.configs.get((ResourceType.TOPIC, topic), {})
