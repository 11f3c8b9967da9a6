"""Shows and changes the configs of topics and groups."""

from collections.abc import Sequence
from typing import Annotated

from kbroker.client.admin.configs import Change, Resource, alter_configs, describe_configs
from kbroker.harness.control.errors import InvalidArgument, unknown
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.signatures import About
from kbroker.wire.codes import ConfigOperation, ResourceType

OfTopic = Annotated[str | None, About("the name of a topic")]
OfGroup = Annotated[str | None, About("or the id of a group, which need not exist")]


async def get(hub: Hub, topic: OfTopic = None, group: OfGroup = None) -> Fields:
    """Show all `configs` of a topic or a group, including the defaults."""
    resource = _resource(topic, group)
    async with hub.client() as cluster:
        found = await describe_configs(cluster, [resource])
    return {"configs": {each.name: each.value for each in found[resource]}}


async def change(
    hub: Hub,
    configs: Annotated[dict[str, str], About("the keys and their new values")],
    topic: OfTopic = None,
    group: OfGroup = None,
) -> None:
    """Set configs of a topic or a group, and wait until all nodes use them."""
    changes = [Change(ConfigOperation.SET, key, value) for key, value in configs.items()]
    await _alter(hub, _resource(topic, group), changes)


async def remove(
    hub: Hub,
    keys: Annotated[list[str], About("the keys to remove")],
    topic: OfTopic = None,
    group: OfGroup = None,
) -> None:
    """Set configs of a topic or a group back to their defaults."""
    changes = [Change(ConfigOperation.DELETE, key, None) for key in dict.fromkeys(keys)]
    await _alter(hub, _resource(topic, group), changes)


def _resource(topic: str | None, group: str | None) -> Resource:
    name = topic or group
    if not name or (topic and group):
        raise InvalidArgument("Give either topic or group.")
    return Resource(ResourceType.TOPIC if topic else ResourceType.GROUP, name)


async def _alter(hub: Hub, resource: Resource, changes: Sequence[Change]) -> None:
    known = hub.release.keys("TOPIC" if resource.type is ResourceType.TOPIC else "GROUP")
    for each in changes:
        if each.name not in known:
            raise unknown(f"{resource.type.name.lower()} config", each.name, known)
    async with hub.changing_metadata() as cluster:
        await alter_configs(cluster, resource, changes, validate_only=False)
