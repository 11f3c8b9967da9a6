"""Preconditions, checks and helpers shared by several fault definitions. It defines no fault."""

from contextlib import asynccontextmanager
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.events import ChangeMet, SecondInstanceJoined
from kbroker.drills.faults.fault import Fault, Need, performed, proof
from kbroker.drills.faults.moments import Phase, Site

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Iterable, Mapping, Sequence

    from kbroker.drills.faults.context import Context
    from kbroker.drills.faults.fault import ScenarioView
    from kbroker.drills.faults.profile import Trait
    from kbroker.harness.control.chaos.facts import Facts

WAS_MET: Final = proof("no request of the service met the change", ChangeMet)
WAS_KILLED: Final = performed("no node was killed", "kill")
SECOND_JOINED: Final = proof("no second instance joined", SecondInstanceJoined)
WRITES: Final = Need("nothing was produced", lambda _, profile: profile.written_partitions)
WRITES_WITH_ACKS: Final = Need(
    "no write waited for its acknowledgement", lambda _, profile: profile.acks - {0}
)
ALL_ACKS: Final = Need(
    "something was written without acks=all, which the next leader may lack",
    lambda _, profile: profile.acks <= {-1},
    is_of_all=True,
)
IN_GROUP: Final = Need(
    "the service has no consumer group",
    lambda scenario, profile: (
        profile.has_group and scenario.moment.aim not in profile.memberless_groups
    ),
)
IN_CLASSIC_GROUP: Final = Need(
    "its group is not a classic one",
    lambda _, profile: not (profile.is_assigned_by_heartbeats or profile.has_streams_group),
)
EVICTABLE: Final = Need(
    "members of a streams group are not evicted", lambda _, profile: not profile.has_streams_group
)
COMMITS: Final = Need(
    "nothing was committed", lambda _, profile: profile.calls.get((Phase.WORKING, Site.COMMIT))
)
OUTSIDE_SHARE_GROUPS: Final = Need(
    "it does not happen in a share group", lambda _, profile: not profile.has_share_group
)
IN_TRANSACTIONS: Final = Need("no transaction was made", lambda _, p: p.has_transactions)


def all_acks_unless_at(site: Site) -> Need:
    return ALL_ACKS._replace(
        is_met=lambda scenario, profile: (
            scenario.moment.callee is site or ALL_ACKS.is_met(scenario, profile)
        )
    )


def has_trait(trait: Trait, missing: str) -> Need:
    return Need(missing, lambda _, profile: trait in profile.traits)


def is_alone(scenario: ScenarioView) -> bool:
    return len(scenario.faults) == 1


def has_no_call_fault(scenario: ScenarioView) -> bool:
    return scenario.call_fault is None


# Defines a fault of the system between two portions of the input. By default, it happens alone.
idle_fault: Final = partial(Fault, at=(Site.IDLE,), phases=(Phase.WORKING,), goes_with=is_alone)


async def reach_request(context: Context) -> Facts:
    """Wait until the Kafka request that the scenario targets is held back, and return it."""
    await context.reach()
    assert context.request is not None, "a request is held"
    return context.request


def groups_of(context: Context) -> Sequence[str]:
    """Return the groups that have members. Raises Unreached if there are none."""
    if not (groups := context.brokers.groups):
        raise Unreached("no group had members")
    return groups


def inputs_of(context: Context) -> list[str]:
    return list(dict.fromkeys(topic for topic, _ in context.feed.partitions))


def outputs_of(context: Context) -> list[str]:
    """Return the service's output topics. Raises Unreached if there are none."""
    if not (topics := list(context.brokers.outputs)):
        raise Unreached("no topic has only the service's results")
    return topics


async def counted(context: Context, operation: str, otherwise: str, **arguments: object) -> None:
    """Run a harness operation. Raises Unreached with the message `otherwise` if it did nothing."""
    if not (await context.brokers.perform(operation, **arguments))["count"]:
        raise Unreached(otherwise)


@asynccontextmanager
async def configured(
    context: Context, names: Iterable[str], configs: Mapping[str, str], kind: str = "topic"
) -> AsyncIterator[None]:
    """Override configs of the named topics or groups during the block, and then restore them."""
    perform, before = context.brokers.perform, {}
    for name in names:
        found = (await perform("configs.get", **{kind: name}))["configs"]
        before[name] = {key: found[key] for key in configs if key in found}
        await perform("configs.set", configs=dict(configs), **{kind: name})
    try:
        yield
    finally:
        for name, each in before.items():
            await perform("configs.set", configs=each, **{kind: name})
            if hidden := [key for key in configs if key not in each]:  # as internal keys are
                await perform("configs.remove", keys=hidden, **{kind: name})
