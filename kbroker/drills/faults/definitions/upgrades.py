"""The faults of an upgrade of the brokers, from "Upgrading" in Kafka's documentation.

A client learns of API versions and feature levels only when it opens a connection (KIP-35,
KIP-584). So each change of a feature is followed by a restart of the nodes.
"""

import signal
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.common.releases.release import NAMES, NEWEST
from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.fault import (
    AFTER_FATAL,
    MAY_STOP,
    Does,
    Need,
    Nodes,
    Start,
    performed,
    signalled,
)
from kbroker.drills.faults.profile import TIMER_S
from kbroker.drills.faults.sizes import around, lasting
from kbroker.harness.control.polling import SETTLE_S

from .changes import IN_CLASSIC_GROUP, IN_TRANSACTIONS, WAS_MET, counted, idle_fault
from .nodes import OF_LOST_NODES

if TYPE_CHECKING:
    from kbroker.drills.faults.context import Context

# For how long the nodes have different releases. Clients refresh their metadata after 300 s.
MIXED: Final = lasting(TIMER_S, around(10, 45, 300))
OLDEST, PREVIOUS = NAMES[0], NAMES[-2]
TRANSACTION_VERSION: Final = "transaction.version"
GROUP_VERSION: Final = "group.version"
_RELEASE_KEY: Final = "kbroker.release"
_WAS_CHANGED: Final = performed("no node was restarted as another release", "change_release")
_WAS_SET: Final = performed("no feature was changed", "features.set")
_IS_CLASSIC: Final = IN_CLASSIC_GROUP._replace(
    missing=f"the service uses a kind of group that Kafka {OLDEST} lacks", is_of_all=True
)


async def _work(context: Context, share: float) -> None:
    await context.feed.write(share)
    await context.wait_paused(TIMER_S)


async def _roll(context: Context, release: str) -> None:
    """Restart the nodes one by one as Kafka `release`, giving the service input after each."""
    for at, node in enumerate(context.brokers.nodes):
        otherwise = f"the brokers are {release} from their start: leave out --as"
        await counted(context, "change_release", otherwise, release=release, node=node)
        context.remark(f"node {node} was restarted as Kafka {release}")
        await _work(context, 0.2)
        if not at and len(context.brokers.nodes) > 1:
            await context.sleep(context.size(MIXED))


async def _reconnect(context: Context) -> None:
    for node in context.brokers.nodes:
        await context.brokers.perform("stop", node=node)
        await context.brokers.perform("start", node=node)
        await context.brokers.perform("wait.isr", timeout=SETTLE_S)
    context.remark("the nodes were restarted")


async def _upgrade(context: Context) -> None:
    await context.reach()
    await _roll(context, NEWEST.name)
    await counted(context, "features.upgrade", "the features had their highest levels")
    context.remark(f"the features got the levels of Kafka {NEWEST.name}")
    await _work(context, 0.3)
    await _reconnect(context)
    await context.feed.write()


# Kafka 4.0 removed the oldest API versions (KIP-896), and has another group coordinator.
UPGRADE: Final = idle_fault(
    name="upgrade",
    clause=f"the brokers are upgraded to Kafka {NEWEST.name}",
    past="the brokers began as an older release",
    manual=f"The brokers begin as Kafka {OLDEST}, or as `--as` says, and restart in turn as "
    f"{NEWEST.name}. Then their features are raised, and they restart again.",
    in_production="an operator or a managed service upgrades the cluster",
    needs=(_IS_CLASSIC,),
    nodes=Nodes.CLUSTER_PREFERRED,
    broker_settings={_RELEASE_KEY: OLDEST},
    action=_upgrade,
    sizes=(MIXED,),
    evidence=(_WAS_CHANGED, performed("no feature was raised", "features.upgrade")),
    exemptions=OF_LOST_NODES,
    promise=6,
    is_absorbed=True,
)
MINOR_UPGRADE: Final = replace(
    UPGRADE,
    name="minor-upgrade",
    clause=f"the brokers get a minor upgrade to Kafka {NEWEST.name}",
    manual=f"As `upgrade`, but from Kafka {PREVIOUS}, which has all kinds of groups.",
    needs=(),
    broker_settings={_RELEASE_KEY: PREVIOUS},
    promise=2,
)


async def _roll_back(context: Context) -> None:
    await context.reach()
    otherwise = f"the brokers are {NEWEST.name} from their start: leave out --as"
    await context.processes.shut_down()
    first = context.brokers.release
    await counted(context, "change_release", otherwise, release=NEWEST.name)
    await context.processes.start()
    context.remark(f"the service was started on Kafka {NEWEST.name}, without its features")
    await _work(context, 0.2)
    await _roll(context, first)
    await context.feed.write()


# A rollback is possible until metadata.version is raised. The versions of a node's APIs go down.
ROLLBACK: Final = replace(
    UPGRADE,
    name="rollback",
    clause=f"an upgrade of the brokers to Kafka {NEWEST.name} is rolled back",
    manual=f"The service starts on brokers that were upgraded to {NEWEST.name} without raising "
    f"their features. They restart in turn as {OLDEST}, or as `--as` says.",
    in_production="an operator takes back an upgrade of the cluster",
    action=_roll_back,
    does=Does.RESTART | Does.STOP_GRACEFULLY,
    evidence=(_WAS_CHANGED, signalled(signal.SIGTERM)),
    exemptions=AFTER_FATAL,
    promise=2,
)


async def _switch_off_and_on(feature: str, context: Context, error: str | None = None) -> None:
    """Turn a cluster feature off and on again, and restart the nodes after each change.

    If `error` is given, wait for a request to get that error while the feature is off.
    """
    await context.reach()
    perform = context.brokers.perform
    if not (level := (await perform("features.get"))["levels"].get(feature)):
        raise Unreached(f"the brokers do not have {feature}")
    for each in (0, level):
        await perform("features.set", levels={feature: each})
        context.remark(f"{feature} was set to {each}")
        if error is not None and not each:
            await context.brokers.wait_met(errors=(error,))
        await _work(context, 0.2)
        await _reconnect(context)
        await _work(context, 0.3)
    await context.feed.write()


# KIP-890: a producer changes its protocol between two transactions, in either direction.
TRANSACTION_PROTOCOL: Final = idle_fault(
    name="transaction-version",
    clause=f"{TRANSACTION_VERSION} is lowered and raised again",
    manual=f"The feature `{TRANSACTION_VERSION}` is turned off and on again. The brokers restart "
    "after each change.",
    in_production="an operator changes the protocol of transactions with kafka-features.sh",
    needs=(IN_TRANSACTIONS,),
    singles_out=True,
    action=partial(_switch_off_and_on, TRANSACTION_VERSION),
    start=Start.LAST,
    evidence=(_WAS_SET,),
    exemptions=AFTER_FATAL,
    promise=3,
    is_absorbed=True,
)
# KafkaApis.isConsumerGroupProtocolEnabled: heartbeats get UNSUPPORTED_VERSION, which is fatal.
GROUP_PROTOCOL: Final = replace(
    TRANSACTION_PROTOCOL,
    name="group-version",
    clause=f"{GROUP_VERSION} is turned off and on again",
    manual=f"The feature `{GROUP_VERSION}`, which the consumer protocol needs, is turned off and "
    "on again. The brokers restart after each change.",
    in_production="an operator downgrades that feature to roll an upgrade back",
    needs=(
        Need(
            "the service does not use the consumer protocol",
            lambda _, profile: profile.has_consumer_protocol,
        ),
    ),
    action=partial(_switch_off_and_on, GROUP_VERSION, error="UNSUPPORTED_VERSION"),
    evidence=(_WAS_SET, WAS_MET),
    exemptions=MAY_STOP,
    promise=1,
)
