"""Restarts nodes as another release of Kafka, and changes the cluster's feature levels."""

from typing import Annotated

from kbroker.client.admin import cluster_state
from kbroker.client.cluster import Cluster
from kbroker.client.errors import BrokerError
from kbroker.common.releases.release import CHOICES, UnknownRelease, find_release
from kbroker.controller.features import METADATA_VERSION, levels_of
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import InvalidArgument, unknown
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.node import ask_all
from kbroker.harness.control.polling import SETTLE_S, wait_until
from kbroker.harness.control.signatures import About
from kbroker.wire.codes import UpgradeType

from .nodes import start, stop
from .parameters import OnlyNode
from .waits import for_isr


async def change_release(
    hub: Hub,
    release: Annotated[str, About(f"the release of Apache Kafka: {CHOICES}")],
    node: OnlyNode = None,
) -> Fields:
    """Restart nodes in turn as another release, with their data and addresses.

    The feature levels stay as they are. Returns the `count` of nodes that had another release.
    """
    try:
        name = find_release(release).name
    except UnknownRelease as error:
        raise InvalidArgument(f"{release!r}: {error}.") from error
    chosen = [each for each in hub.select(node) if hub.release_of(each).name != name]
    await hub.check_majority()
    # A node that is down may have yet to learn of a level that the release lacks.
    present = [each for each in hub.select(None) if each.call and not each.is_frozen]
    await ask_all(dict.fromkeys([*chosen, *present]), Calls.check_release, release=name)
    for each in chosen:
        await stop(hub, each.id)
        each.release = name
        await hub.publish()
        await start(hub, each.id)
        await hub.wait_for_leaders()
        if len(await hub.running()) == len(hub.nodes):
            await for_isr(hub, timeout=SETTLE_S)
    if chosen:
        await _wait_registered(hub)
    return {"count": len(chosen)}


async def get_features(hub: Hub) -> Fields:
    """Show the `levels` of the cluster's features. A feature that is off has level 0."""
    async with hub.client() as cluster:
        return {"levels": await _levels(cluster)}


async def set_features(
    hub: Hub,
    levels: Annotated[dict[str, int], About("the features and their new levels", 0, 2**15 - 1)],
) -> None:
    """Raise or lower feature levels, as kafka-features.sh does. Level 0 turns a feature off."""
    if not levels:
        raise InvalidArgument("Give at least one feature, such as transaction.version.")
    async with hub.changing_metadata() as cluster:
        old = await _levels(cluster)
        for name in sorted(levels.keys() - old.keys()):
            raise unknown("feature", name, old)
        is_lowered = any(level < old[name] or not level for name, level in levels.items())
        way = UpgradeType.SAFE_DOWNGRADE if is_lowered else UpgradeType.UPGRADE
        await cluster_state.update_features(cluster, levels, way)


async def upgrade_features(hub: Hub) -> Fields:
    """Raise the features to the levels of a new cluster of the nodes' oldest release.

    It leaves kraft.version alone. Returns the `count` of features that were raised.
    """
    async with hub.changing_metadata() as cluster:
        old = await _levels(cluster)
        fresh = levels_of(hub.release).fresh.items()
        if raised := {name: level for name, level in fresh if level > old.get(name, 0)}:
            await cluster_state.update_features(cluster, raised, UpgradeType.UPGRADE)
    return {"count": len(raised)}


async def _levels(cluster: Cluster) -> dict[str, int]:
    found = cluster_state.features(await cluster_state.api_versions(cluster))
    return {each.name: each.level for each in found}


async def _wait_registered(hub: Hub) -> None:
    """Wait until the controller would accept the `metadata.version` of the nodes' release.

    Quorum voters register the feature levels that they support only after they have started.
    """
    highest = {METADATA_VERSION: levels_of(hub.release).fresh[METADATA_VERSION]}

    async def missing() -> str | None:
        async with hub.client() as cluster:
            try:
                await cluster_state.update_features(
                    cluster, highest, UpgradeType.UPGRADE, validate_only=True
                )
            except BrokerError as error:
                return str(error)
        return None

    await wait_until(missing, SETTLE_S)
