"""What each node of a cluster tells a client that asks only once."""

from kbroker.cli.shared.remote import parse_bootstrap
from kbroker.client.admin.configs import Resource, describe_configs
from kbroker.client.cluster import connect
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from tests.kit.unguarded import connect_unguarded

# The followers of this release's quorum learn of a commit only when their fetch has timed out.
LAGGING_RELEASE = "3.9"
REGISTRATION_TIMEOUT = "initial.broker.registration.timeout.ms"


def views(bootstrap):
    """Return the ids of the brokers, and each topic's number of led partitions, for each node."""
    found = []
    for address in bootstrap.split(","):
        host, _, port = address.rpartition(":")
        with connect_unguarded(host, int(port)) as client:
            response = client.ask(MetadataRequest(topics=None), 12, MetadataResponse)
        led = {t.name: sum(each.leader_id >= 0 for each in t.partitions) for t in response.topics}
        found.append((sorted(each.node_id for each in response.brokers), led))
    return found


async def registration_timeout(bootstrap):
    """Return the timeout that node 1 reports among its configs."""
    node = Resource(ResourceType.BROKER, "1")
    async with connect(parse_bootstrap(bootstrap, "bootstrap")) as client:
        configs = (await describe_configs(client, [node]))[node]
    return {each.name: each.value for each in configs}[REGISTRATION_TIMEOUT]
