"""Faults in which nodes or replicas fail permanently, or an operator changes them.

The comment above a fault names its section in Kafka's operations guide, or Kafka's class.
"""

import signal
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.fault import (
    AFTER_FATAL,
    AFTER_LOST_OFFSETS,
    LONG_OUTAGE_S,
    OUTAGE_S,
    Concerns,
    Does,
    Exemption,
    Fault,
    HeldRequest,
    Hints,
    Need,
    Nodes,
    Start,
    performed,
    signalled,
)
from kbroker.drills.faults.moments import Phase, Site
from kbroker.drills.faults.sizes import around, lasting
from kbroker.harness.control.chaos.repertoire import Kind
from kbroker.harness.control.polling import SETTLE_S

from . import calls
from .changes import (
    ALL_ACKS,
    WAS_KILLED,
    WAS_MET,
    all_acks_unless_at,
    configured,
    counted,
    has_no_call_fault,
    inputs_of,
    is_alone,
    outputs_of,
    reach_request,
)
from .inputs import FROM_A_TOPIC

if TYPE_CHECKING:
    from kbroker.drills.faults.context import Context

# For clients to give up on a silent connection. librdkafka's socket.timeout.ms is the longest.
SILENCE_S: Final = 65.0
ISOLATION: Final = lasting(LONG_OUTAGE_S, around(30, 45, 60, 120))
OF_LOST_NODES: Final = Exemption.DUPLICATES | Exemption.RESTARTS | Exemption.COMMITS_GOING_BACK
_WAS_MOVED: Final = performed("no node got another address", "change_address")


async def _reach_node(context: Context) -> int:
    """Wait for the request that the scenario targets, and return the node that serves it.

    Raises Unreached if the service cannot do without that node.
    """
    node = (await reach_request(context)).node
    await context.brokers.check_dispensable(node)
    return node


async def _lose_node(context: Context) -> None:
    node = await _reach_node(context)
    await context.brokers.perform("kill", node=node)
    context.remark(f"node {node} crashed, and never returned")
    await context.release()
    await context.brokers.wait_for_leaders()


# "Decommissioning brokers". Clients cannot tell a fenced broker from one that is unregistered.
NODE_GONE: Final = Fault(
    name="node-gone",
    clause="its node crashes and never returns",
    manual="The node that serves the call crashes, and never returns.",
    in_production="a broker's machine fails, or a cluster is made smaller",
    at=(Site.FETCH, Site.WRITE, Site.COMMIT, Site.END),
    phases=(Phase.WORKING,),
    goes_with=has_no_call_fault,
    needs=(ALL_ACKS,),
    nodes=Nodes.CLUSTER_NEEDED,
    held=HeldRequest(caution=Kind.CRASHED),
    action=_lose_node,
    start=Start.LAST,
    evidence=(WAS_KILLED,),
    exemptions=OF_LOST_NODES,
    promise=12,
    is_absorbed=True,
)


async def _silence_node(context: Context) -> None:
    node = await _reach_node(context)
    await context.brokers.perform("pause", node=node)
    context.remark(f"node {node} fell silent without closing its connections")
    await context.release()
    await context.brokers.wait_for_leaders()


# broker.session.timeout.ms: BrokerHeartbeatManager
SILENT_NODE: Final = replace(
    NODE_GONE,
    name="silent-node",
    clause="its node falls silent for ever",
    manual="The node that serves the call never responds again, but its connections stay open.",
    in_production="a broker or its machine hangs",
    hints=Hints(
        why_stuck=(
            "waits-for-silent-node",
            "The service does not go on after a node has fallen silent, although another has taken "
            "over. It may still be waiting for the silent node.",
            "give each request a timeout, and let the client refresh its metadata more often",
        )
    ),
    action=_silence_node,
    lasts_s=SILENCE_S,  # no size, since the silence never ends
    evidence=(performed("no node fell silent", "pause"),),
    exemptions=AFTER_FATAL,  # a client may give up on a write before it learns of the next leader
)


async def _isolate_node(context: Context) -> None:
    node = await _reach_node(context)
    rule = await context.brokers.perform("faults.isolate", node=node)
    context.remark(f"node {node} was cut off from the other nodes")
    await context.release()
    await context.brokers.wait_for_leaders()
    await context.feed.write()
    await context.sleep(context.size(ISOLATION), since_moment=True)
    await context.brokers.perform("faults.remove", rule=rule["id"])
    await context.brokers.wait_for_leaders()
    await context.brokers.perform("wait.isr", timeout=SETTLE_S)


# broker.session.timeout.ms and replica.lag.time.max.ms: a fenced broker keeps serving clients.
ISOLATED_NODE: Final = replace(
    NODE_GONE,
    name="isolated-node",
    clause="its node is cut off from the other nodes for a while",
    manual=f"For {LONG_OUTAGE_S:g} s, the node that serves the call is cut off from the other "
    "nodes, and does not know that it has been replaced. What it acknowledges with `acks=1` is "
    "lost.",
    in_production="the network between brokers fails, while clients still reach them",
    # Other losses of a leader would cost a write with acks=1 only by chance. This one always does.
    needs=(all_acks_unless_at(Site.WRITE),),
    held=HeldRequest(),
    action=_isolate_node,
    sizes=(ISOLATION,),
    start=Start.SHARED,
    evidence=(performed("no node was cut off", "faults.isolate"),),
    exemptions=AFTER_FATAL,
    promise=4,
    is_absorbed=False,
)


async def _reach_first_node(context: Context) -> int:
    """Wait until the fault is due, and return the node id of the first bootstrap server.

    Raises Unreached if the service cannot do without that node.
    """
    await context.reach()
    node = min(context.brokers.nodes)
    await context.brokers.check_dispensable(node)
    return node


async def _lose_first_node(context: Context) -> None:
    node = await _reach_first_node(context)
    await context.brokers.perform("kill", node=node)
    context.remark(f"node {node}, the first of the bootstrap servers, crashed and never returned")
    await context.brokers.wait_for_leaders()
    await context.feed.write(0.5)
    await context.wait_paused(LONG_OUTAGE_S)
    await context.processes.shut_down()


FIRST_NODE_GONE: Final = replace(
    NODE_GONE,
    name="first-node-gone",
    clause="the first bootstrap server is gone for ever, and the service is restarted",
    manual="The first of the bootstrap servers never returns. The service goes on, and is then "
    "stopped and started again.",
    at=(Site.IDLE,),
    action=_lose_first_node,
    does=Does.RESTART | Does.STOP_GRACEFULLY,
    evidence=(WAS_KILLED, signalled(signal.SIGTERM)),
)


async def _silence_first_node(context: Context) -> None:
    node = await _reach_first_node(context)
    await context.processes.shut_down()
    await context.brokers.perform("pause", node=node)
    context.remark(f"node {node}, the first of the bootstrap servers, fell silent")
    await context.brokers.wait_for_leaders()


# A silent node accepts the connection, so only a timeout leads a client to the next address.
FIRST_NODE_SILENT: Final = replace(
    SILENT_NODE,
    name="first-node-silent",
    clause="the service is restarted while the first bootstrap server is silent for ever",
    manual="The service is stopped. When it starts again, the first of the bootstrap servers "
    "accepts connections, but never responds.",
    hints=Hints(
        why_never_reads=(
            "waits-for-silent-bootstrap",
            "The service does not begin to read while its first bootstrap server is silent, "
            "although the others respond.",
            "start with another address first if a start fails, or give it one address of a load "
            "balancer that checks the brokers",
        )
    ),
    at=(Site.IDLE,),
    action=_silence_first_node,
    does=Does.RESTART | Does.STOP_GRACEFULLY,
    evidence=(signalled(signal.SIGTERM), *SILENT_NODE.evidence),
)


async def lead_everything(context: Context, node: int) -> None:
    """Make `node` the coordinator of the service's groups, and a leader in each of its topics.

    Then produce more input, and wait for the service to fetch from or produce to that node.
    """
    perform = context.brokers.perform
    for topic in (*inputs_of(context), *context.brokers.outputs):
        await perform("move_leader", topic=topic, to=node)
    for group in context.brokers.groups:
        await perform("move_coordinator", group=group, to=node)
    await context.feed.write()
    await context.brokers.wait_met("Fetch", "Produce", node=node)


async def _readdress(context: Context) -> None:
    await context.reach()
    node = context.brokers.nodes[-1]
    await context.brokers.check_dispensable(node)
    moved = await context.brokers.perform("change_address", node=node)
    context.remark(f"node {node} came back at {moved['address']}")
    await lead_everything(context, node)


# advertised.listeners: a broker registers its endpoints at each start (BrokerLifecycleManager).
NEW_ADDRESS: Final = replace(
    NODE_GONE,
    name="new-address",
    clause="a node comes back at another address",
    manual="A node restarts at another address, and then leads and coordinates again.",
    in_production="a broker's machine or pod is replaced",
    at=(Site.IDLE,),
    action=_readdress,
    evidence=(_WAS_MOVED, WAS_MET),
)


async def _add_node(context: Context) -> None:
    """Restart the service while one node is down, then start that node at a new address."""
    await context.reach()
    node = max(context.brokers.nodes)
    await context.brokers.check_dispensable(node)
    await context.processes.shut_down()
    await context.brokers.perform("stop", node=node)
    await context.brokers.wait_for_leaders()
    await context.processes.start()
    await context.feed.write(0.5)
    await context.wait_settled()
    added = await context.brokers.perform("change_address", node=node)
    context.remark(f"node {node} was added at {added['address']}")
    await lead_everything(context, node)


# "Expanding your cluster"
NEW_NODE: Final = replace(
    NEW_ADDRESS,
    name="new-node",
    clause="a node is added, and takes over partitions",
    manual="The service starts on two nodes. A third is added, and leads and coordinates.",
    in_production="a cluster is made larger",
    action=_add_node,
    does=Does.RESTART | Does.STOP_GRACEFULLY,
    promise=6,
)


async def _reassign(context: Context) -> None:
    request, perform = await reach_request(context), context.brokers.perform
    places = request.places or context.feed.partitions  # a fetch session need not name them
    others = [each for each in context.brokers.nodes if each != request.node]
    previous = {
        at: (await perform("reassign", topic=at[0], partition=at[1], replicas=others))["previous"]
        for at in places
    }
    context.remark(f"node {request.node} lost its replicas")
    await context.release()
    await context.feed.write(0.5)
    await context.brokers.wait_met("Fetch", "Produce", has_failed=True)
    for (topic, index), replicas in previous.items():
        await perform("reassign", topic=topic, partition=index, replicas=replicas)


# "Custom partition assignment and migration", and "Increasing replication factor"
REASSIGNMENT: Final = replace(
    NODE_GONE,
    name="reassignment",
    clause="its partitions are moved off their node",
    manual="The node that serves the call loses its replicas, and later gets them back.",
    in_production="an operator or a tool such as Cruise Control balances the cluster",
    at=(Site.FETCH, Site.WRITE),
    held=HeldRequest(caution=Kind.MOVED),
    action=_reassign,
    start=Start.SHARED,
    evidence=(performed("nothing was reassigned", "reassign"), WAS_MET),
    promise=3,
)


async def _elect_preferred(context: Context) -> None:
    perform, node = context.brokers.perform, context.brokers.nodes[-1]
    await perform("elect_leaders")
    await perform("stop", node=node)
    await perform("start", node=node)
    await perform("wait.isr", timeout=SETTLE_S)
    await context.wait_settled()
    await context.reach()
    await counted(context, "elect_leaders", "all partitions had their preferred leaders")
    context.remark(f"node {node} got back all that it had led before its restart")
    await context.release()
    await context.feed.write()
    await context.brokers.wait_met(node=node)


# "Balancing leadership", and leader.imbalance.check.interval.seconds
PREFERRED_ELECTION: Final = replace(
    REASSIGNMENT,
    name="preferred-election",
    clause="a restarted node gets back all its leaderships at once",
    manual="A node that has restarted gets back its partitions and coordinators, all at once.",
    in_production="the controller balances the leaders, within five minutes of a broker's restart",
    at=(Site.WRITE, Site.COMMIT),
    action=_elect_preferred,
    evidence=(performed("no leader was elected", "elect_leaders"), WAS_MET),
)


async def _elect_unclean(context: Context) -> None:
    await context.reach()
    perform, topic = context.brokers.perform, inputs_of(context)[0]
    stale, old, *_ = context.brokers.nodes
    await context.brokers.check_dispensable(old)
    for index in (index for name, index in context.feed.partitions if name == topic):
        await perform("reassign", topic=topic, partition=index, replicas=[old, stale])
    await perform("configs.set", topic=topic, configs={"min.insync.replicas": "1"})
    await perform("stop", node=stale)
    await context.brokers.wait_for_leaders()
    await context.feed.write(0.3)
    await context.brokers.wait_consumed()
    fetches = {"api": "Fetch", "topic": topic, "internal": True}  # so that it cannot catch up
    rule = await perform("faults.add", error="KAFKA_STORAGE_ERROR", **fetches)
    await perform("start", node=stale)
    await perform("stop", node=old)
    await perform("faults.remove", rule=rule["id"])
    await counted(context, "elect_leaders", "no partition was without a leader", unclean=True)
    await context.brokers.note_truncation(topic)
    context.remark(f"node {stale} became the leader of {topic}, without its last records")
    await context.feed.write()
    await perform("start", node=old)
    await context.brokers.wait_met("Fetch", "OffsetForLeaderEpoch", node=stale)


# unclean.leader.election.enable, and kafka-leader-election.sh. KIP-320 lets clients notice it.
UNCLEAN_ELECTION: Final = replace(
    NEW_ADDRESS,
    name="unclean-election",
    clause="a new leader lacks input that the service has read",
    manual="A replica that lacks the last records becomes the input's leader, so offsets are used "
    "again.",
    in_production="",
    goes_with=is_alone,
    needs=(ALL_ACKS, FROM_A_TOPIC),
    action=_elect_unclean,
    evidence=(performed("no leader was elected", "elect_leaders"), WAS_MET),
    exemptions=AFTER_LOST_OFFSETS,
    # Offsets are used again under the same topic id, so even correct deduplication skips records.
    concerns=Concerns.ALL,
    promise=1,
)


async def _lack_replicas(context: Context) -> None:
    node = await _reach_node(context)
    follower = next(each for each in context.brokers.nodes if each != node)
    async with configured(context, outputs_of(context), {"min.insync.replicas": "3"}):
        await context.brokers.perform("stop", node=follower)
        await context.brokers.wait_for_leaders()
        context.remark(f"node {follower} stopped, which left too few replicas in sync")
        await context.release()
        await context.feed.write()
        await context.sleep(context.size(calls.OUTAGE))
        await context.brokers.perform("start", node=follower)
        await context.brokers.perform("wait.isr", timeout=SETTLE_S)
    await context.brokers.wait_met(
        errors=("NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS_AFTER_APPEND")
    )


# min.insync.replicas: Partition.appendRecordsToLeader
TOO_FEW_REPLICAS: Final = replace(
    NODE_GONE,
    name="too-few-replicas",
    clause="its topic has too few replicas in sync for a while",
    manual=f"For {OUTAGE_S:g} s, the topics of the results have fewer replicas in sync than "
    "`min.insync.replicas`.",
    in_production="more brokers are down or behind than min.insync.replicas allows",
    at=(Site.WRITE,),
    action=_lack_replicas,
    sizes=(calls.OUTAGE,),
    start=Start.SHARED,
    evidence=(performed("no node was stopped", "stop"), WAS_MET),
    exemptions=AFTER_FATAL,
    promise=3,
    is_absorbed=False,
)


async def _fill_disk(context: Context) -> None:
    await context.reach()
    rule = await context.brokers.perform("faults.fill_disk")
    context.remark("the brokers' disks were full")
    await context.release()
    await context.sleep(context.size(calls.OUTAGE))
    await context.brokers.perform("faults.remove", rule=rule["id"])
    await context.brokers.wait_met(has_failed=True)


# LogDirFailureChannel: the partitions of a directory that cannot be written fail until it is back.
FULL_DISK: Final = Fault(
    name="full-disk",
    clause="the brokers' disks are full for a while",
    manual=f"For {OUTAGE_S:g} s, the brokers can store neither records nor commits.",
    in_production="a broker's disk is full or fails",
    at=(Site.WRITE, Site.COMMIT, Site.END),
    goes_with=is_alone,
    needs=(
        Need(
            "an acknowledgement would only be delayed",
            lambda scenario, p: scenario.moment.callee is not Site.COMMIT or not p.has_share_group,
        ),
    ),
    action=_fill_disk,
    sizes=(calls.OUTAGE,),
    evidence=(performed("no disk was full", "faults.fill_disk"), WAS_MET),
    exemptions=AFTER_FATAL,
    promise=2,
)
