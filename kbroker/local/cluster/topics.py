"""Creates the topics that a cluster is started with."""

from itertools import starmap
from typing import TYPE_CHECKING

from kbroker.client.admin.topics import create_topic
from kbroker.client.cluster import connect
from kbroker.client.command_config import connect_with
from kbroker.client.connection import LAUNCHER_CLIENT_ID
from kbroker.client.errors import BrokerError, ClientError
from kbroker.common.inputs import UserError
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.wire.errors import ErrorCode

from .topic_differences import compare_with_cluster

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.cluster import Cluster
    from kbroker.common.inputs import TopicArgument


async def create_topics(
    addresses: Sequence[tuple[str, int]],
    wanted: Sequence[TopicArgument],
    command_config: str | None = None,
) -> None:
    """Create the topics that do not exist, and warn of those that differ. Raises UserError."""
    if not wanted:
        return
    try:
        async with connect(addresses, connect_with(command_config), LAUNCHER_CLIENT_ID) as cluster:
            await compare_with_cluster(starmap(TopicSpec, wanted), cluster, addresses[0])
            await create_missing(cluster, wanted)
    except ClientError as error:
        raise UserError(str(error)) from error


async def create_missing(cluster: Cluster, wanted: Sequence[TopicArgument]) -> None:
    """Create the topics that do not exist. Raises ClientError."""
    for name, partitions, configs in wanted:
        try:
            await create_topic(cluster, name, partitions, None, configs)
        except BrokerError as error:
            if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS:
                raise
