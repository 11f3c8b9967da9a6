"""Lists, creates and deletes ACLs. Each function raises ClientError if the broker refuses."""

from typing import TYPE_CHECKING, Final

from kbroker.client.errors import check
from kbroker.common.security.acl import (
    WILDCARD,
    Acl,
    AclOperation,
    AclResource,
    PatternType,
    Permission,
)
from kbroker.common.security.hosts import parse_address, parse_range
from kbroker.common.security.principal import USER
from kbroker.wire.messages.create_acls import AclCreation, CreateAclsRequest, CreateAclsResponse
from kbroker.wire.messages.delete_acls import (
    DeleteAclsFilter,
    DeleteAclsRequest,
    DeleteAclsResponse,
)
from kbroker.wire.messages.describe_acls import DescribeAclsRequest, DescribeAclsResponse

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from enum import IntEnum

    from kbroker.client.cluster import Cluster

# The advice for SECURITY_DISABLED. Without a super user, the authorizer would refuse everyone.
AUTHORIZER_ADVICE: Final = (
    "Start kbroker with --secure, or give every node the settings "
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer and "
    "super.users, such as super.users=User:ANONYMOUS if nobody logs in."
)


async def list_acls(cluster: Cluster, wanted: DeleteAclsFilter) -> list[Acl]:
    """Return the ACLs that a filter selects."""
    request = DescribeAclsRequest(**{name: getattr(wanted, name) for name in wanted.__slots__})
    response = await cluster.ask_any(request, DescribeAclsResponse)
    check(response.error_code, "Cannot list ACLs", response.error_message)
    return [
        Acl(
            resource.resource_type,
            resource.resource_name,
            resource.pattern_type,
            each.principal,
            each.host,
            each.operation,
            each.permission_type,
        )
        for resource in response.resources
        for each in resource.acls
    ]


async def create_acls(cluster: Cluster, acls: Sequence[Acl]) -> None:
    """Create ACLs. One that exists already is no error."""
    response = await cluster.ask_any(creation_request(acls), CreateAclsResponse)
    added = sum(not result.error_code for result in response.results)
    others = f" ({added} others were added)" if added else ""
    for acl, result in zip(acls, response.results, strict=True):
        check(
            result.error_code,
            f"Cannot add an ACL for {acl.resource_name!r}{others}",
            result.error_message,
        )


def creation_request(acls: Iterable[Acl]) -> CreateAclsRequest:
    return CreateAclsRequest(
        creations=[
            AclCreation(
                resource_type=acl.resource_type,
                resource_name=acl.resource_name,
                resource_pattern_type=acl.pattern_type,
                principal=acl.principal,
                host=acl.host,
                operation=acl.operation,
                permission_type=acl.permission_type,
            )
            for acl in acls
        ]
    )


async def delete_acls(cluster: Cluster, filters: list[DeleteAclsFilter]) -> list[Acl]:
    """Delete the ACLs that any of the filters selects, and return them."""
    response = await cluster.ask_any(DeleteAclsRequest(filters=filters), DeleteAclsResponse)
    deleted: list[Acl] = []
    for result in response.filter_results:
        check(result.error_code, "Cannot remove ACLs", result.error_message)
        for each in result.matching_acls:
            check(each.error_code, "Cannot remove an ACL", each.error_message)
            deleted.append(Acl.of(each))
    return deleted


def principal_of(text: str) -> str:
    """Parse a user's name or TYPE:NAME, and trim both parts. Raises ValueError if one is empty.

    Brokers would store `User: carol`, and it would never match carol.
    """
    kind, _, name = (each.strip() for each in _with_type(text).partition(":"))
    if not (kind and name):
        raise ValueError("the principal's type or name is empty")
    return f"{kind}:{name}"


def spellings_of(principal: str) -> list[str]:
    """Return the principals to search for: another tool may have stored one with its spaces."""
    given = _with_type(principal)
    return [*dict.fromkeys([":".join(each.strip() for each in given.split(":", 1)), given])]


def checked_host(text: str) -> str:
    """Raise ValueError for a host name: brokers would store it, and it would never match."""
    if text != WILDCARD and parse_address(text) is None and parse_range(text) is None:
        raise ValueError(f"{text!r} is not an IP address or a CIDR range")
    return text


def _with_type(principal: str) -> str:
    return principal if ":" in principal else f"{USER}:{principal}"


def acl_fields(acl: Acl) -> dict[str, str]:
    """Return an ACL with names in place of its codes."""
    return {
        "resource_type": code_text(AclResource(acl.resource_type)),
        "resource_name": acl.resource_name,
        "pattern_type": code_text(PatternType(acl.pattern_type)),
        "principal": acl.principal,
        "host": acl.host,
        "operation": code_text(AclOperation(acl.operation)),
        "permission": code_text(Permission(acl.permission_type)),
    }


def code_text(code: IntEnum) -> str:
    return code.name.lower().replace("_", "-")
