"""Lists, adds and removes ACLs, with the same names as the `kbroker acls` command."""

from collections.abc import Iterable, Sequence
from typing import Annotated, Final

from kbroker.client.admin.acls import (
    acl_fields,
    code_text,
    create_acls,
    delete_acls,
    list_acls,
    principal_of,
    spellings_of,
)
from kbroker.common.security.acl import (
    CLUSTER_NAME,
    WILDCARD,
    Acl,
    AclOperation,
    AclResource,
    PatternType,
    Permission,
)
from kbroker.harness.control.errors import InvalidArgument, unknown
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.signatures import About
from kbroker.wire.messages.delete_acls import DeleteAclsFilter

_OPERATIONS: Final = {code_text(each): each for each in AclOperation if each >= AclOperation.ALL}

Principal = Annotated[str, About("a user's name, or TYPE:NAME; * is every user")]
OnTopic = Annotated[str | None, About("on this topic, or * for all")]
OnGroup = Annotated[str | None, About("on this group, or * for all")]
OnTransaction = Annotated[str | None, About("on this transactional.id, or * for all")]
OnCluster = Annotated[bool, About("on the cluster itself")]


async def add(
    hub: Hub,
    principal: Principal,
    operations: Annotated[list[str], About("such as read, write, describe or all")],
    topic: OnTopic = None,
    group: OnGroup = None,
    transactional_id: OnTransaction = None,
    cluster: OnCluster = False,
    prefixed: Annotated[bool, About("take the names as prefixes")] = False,
    deny: Annotated[bool, About("deny the operations instead of allowing them")] = False,
) -> None:
    """Allow or deny operations on resources, and wait until all nodes enforce it."""
    for name in operations:
        if name not in _OPERATIONS:
            raise unknown("ACL operation", name, _OPERATIONS)
    resources = _resources(topic, group, transactional_id, cluster)
    if not (operations and resources):
        raise InvalidArgument("Give operations, and a topic, group, transactional_id or cluster.")
    pattern = PatternType.PREFIXED if prefixed else PatternType.LITERAL
    acls = [
        Acl(
            kind,
            name,
            PatternType.LITERAL if kind is AclResource.CLUSTER else pattern,
            _principal(principal),
            WILDCARD,
            _OPERATIONS[operation],
            Permission.DENY if deny else Permission.ALLOW,
        )
        for kind, name in resources
        for operation in operations
    ]
    async with hub.changing_metadata() as client:
        await client.retry(lambda: create_acls(client, acls))


async def remove(
    hub: Hub,
    principal: Principal,
    topic: OnTopic = None,
    group: OnGroup = None,
    transactional_id: OnTransaction = None,
    cluster: OnCluster = False,
) -> Fields:
    """Remove the ACLs of a principal that have these resource names, or all of them.

    Returns the removed `acls`.
    """
    resources = _resources(topic, group, transactional_id, cluster)
    _principal(principal)
    wanted: Sequence[tuple[AclResource, str | None]] = resources or [(AclResource.ANY, None)]
    filters = [acl_filter(name, *each) for name in spellings_of(principal) for each in wanted]
    async with hub.changing_metadata() as client:
        return _result(await client.retry(lambda: delete_acls(client, filters)))


async def list_all(hub: Hub) -> Fields:
    """List all ACLs as `acls`."""
    async with hub.client() as client:
        return _result(await list_acls(client, acl_filter(None)))


def _principal(text: str) -> str:
    try:
        return principal_of(text)
    except ValueError:
        raise InvalidArgument("The principal is empty.") from None


def _resources(
    topic: str | None, group: str | None, transactional_id: str | None, is_cluster: bool
) -> list[tuple[AclResource, str]]:
    named = {
        AclResource.TOPIC: topic,
        AclResource.GROUP: group,
        AclResource.TRANSACTIONAL_ID: transactional_id,
        AclResource.CLUSTER: CLUSTER_NAME if is_cluster else None,
    }
    if "" in named.values():
        raise InvalidArgument("The name of a resource is empty.")
    return [(kind, name) for kind, name in named.items() if name is not None]


def acl_filter(
    principal: str | None, kind: AclResource = AclResource.ANY, name: str | None = None
) -> DeleteAclsFilter:
    return DeleteAclsFilter(
        resource_type_filter=kind,
        resource_name_filter=name,
        pattern_type_filter=PatternType.ANY,
        principal_filter=principal,
        host_filter=None,
        operation=AclOperation.ANY,
        permission_type=Permission.ANY,
    )


def _result(acls: Iterable[Acl]) -> Fields:
    return {"acls": [acl_fields(each) for each in sorted(acls)]}
