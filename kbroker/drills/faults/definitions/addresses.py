"""Faults in which a different node, or a different cluster, responds at a known address.

A client that names the node it expects gets REBOOTSTRAP_REQUIRED there (KIP-1242). Other clients
notice through errors such as NOT_LEADER_OR_FOLLOWER, and through the metadata.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.fault import AFTER_LOST_OFFSETS, Concerns, HeldRequest, Nodes, performed

from .changes import OUTSIDE_SHARE_GROUPS, inputs_of, is_alone
from .inputs import FROM_A_TOPIC
from .nodes import NEW_ADDRESS, lead_everything

if TYPE_CHECKING:
    from kbroker.drills.faults.context import Context


async def _swap(context: Context) -> None:
    await context.reach()
    *_, other, node = context.brokers.nodes
    await context.brokers.check_dispensable(node)
    await context.brokers.perform("swap_addresses", node=node, other=other)
    context.remark(f"nodes {other} and {node} came back, each at the other's address")
    await lead_everything(context, node)


SWAPPED_ADDRESSES: Final = replace(
    NEW_ADDRESS,
    name="swapped-addresses",
    clause="two nodes come back, each at the other's address",
    manual="Two nodes restart, each at the other's address, and one of them then leads and "
    "coordinates.",
    in_production="the pods of two brokers are replaced, and each gets the other's IP address",
    action=_swap,
    evidence=(performed("no addresses were swapped", "swap_addresses"),),
    promise=4,
)


async def _fail_over(context: Context) -> None:
    await context.reach()
    await context.brokers.wait_consumed()
    await context.brokers.perform("fail_over")
    for topic in (*inputs_of(context), *context.brokers.outputs):
        await context.brokers.note_truncation(topic)
    context.remark("a mirror with another cluster id took over the addresses")
    await context.feed.write()


# "Geo-Replication". Kafka promises nothing to a client that is not restarted after a failover.
FAILOVER: Final = replace(
    NEW_ADDRESS,
    name="mirror-failover",
    clause="a mirror of the cluster takes over its addresses",
    manual="Another cluster takes over the addresses, with copies of the records and translated "
    "offsets, but without members and producers.",
    in_production="a DNS name or a load balancer is switched to a mirror of the cluster",
    goes_with=is_alone,
    # MirrorMaker translates no start offsets.
    needs=(FROM_A_TOPIC, OUTSIDE_SHARE_GROUPS._replace(is_of_all=True)),
    nodes=Nodes.ANY,
    held=HeldRequest(caution=None),
    action=_fail_over,
    evidence=(performed("no mirror took over", "fail_over"),),
    exemptions=AFTER_LOST_OFFSETS,
    concerns=Concerns.ALL,  # offsets that the service stores itself are not translated
    promise=1,
    is_absorbed=False,
)
