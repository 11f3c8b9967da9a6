"""The parts that the troubles of timers and of operators share. It defines no trouble itself."""

from __future__ import annotations

from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Final

from kbroker.harness.control.drills.troubles.events import ChangeMet
from kbroker.harness.control.drills.troubles.moments import Phase, Site
from kbroker.harness.control.drills.troubles.scene import Unreached
from kbroker.harness.control.drills.troubles.trouble import Need, proof

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Iterable, Mapping

    from kbroker.harness.control.drills.troubles.cells import Cell
    from kbroker.harness.control.drills.troubles.scene import Scene

WAS_MET: Final = proof("no request of the service met the change", ChangeMet)
WRITES: Final = Need("nothing was produced", lambda _, profile: profile.written_partitions)
WRITES_WITH_ACKS: Final = Need(
    "no write waited for its acknowledgement", lambda _, profile: profile.acks - {0}
)
IN_GROUP: Final = Need("the service has no consumer group", lambda _, profile: profile.has_group)
COMMITS: Final = Need(
    "nothing was committed", lambda _, profile: profile.calls.get((Phase.WORKING, Site.COMMIT))
)
OUTSIDE_SHARE_GROUPS: Final = Need(
    "it does not happen in a share group", lambda _, profile: not profile.has_share_group
)
IN_TRANSACTIONS: Final = Need("no transaction was made", lambda _, p: p.has_transactions)


def is_alone(cell: Cell) -> bool:
    return len(cell.troubles) == 1


def has_no_fault(cell: Cell) -> bool:
    return cell.fault is None


def inputs_of(scene: Scene) -> list[str]:
    return list(dict.fromkeys(topic for topic, _ in scene.feed.partitions))


def outputs_of(scene: Scene) -> list[str]:
    """Return the topics of the results. Raises Unreached if there are none."""
    if not (topics := list(scene.brokers.outputs)):
        raise Unreached("no topic has only the service's results")
    return topics


async def counted(scene: Scene, operation: str, otherwise: str, **arguments: object) -> None:
    """Carry out an operation. Raises Unreached with `otherwise` if it has changed nothing."""
    if not (await scene.brokers.perform(operation, **arguments))["count"]:
        raise Unreached(otherwise)


@asynccontextmanager
async def configured(
    scene: Scene, topics: Iterable[str], configs: Mapping[str, str]
) -> AsyncIterator[None]:
    """Give topics other configs during the block."""
    perform, before = scene.brokers.perform, {}
    for topic in topics:
        found = (await perform("configs.get", topic=topic))["configs"]
        before[topic] = {key: found[key] for key in configs}
        await perform("configs.set", topic=topic, configs=dict(configs))
    try:
        yield
    finally:
        for topic, each in before.items():
            await perform("configs.set", topic=topic, configs=each)
