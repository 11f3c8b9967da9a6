"""Lists and changes ACLs and SCRAM users."""

from enum import IntEnum
from typing import Annotated, Final

from kbroker.client.admin.acls import (
    AUTHORIZER_ADVICE,
    acl_fields,
    checked_host,
    code_text,
    create_acls,
    delete_acls,
    list_acls,
    principal_of,
)
from kbroker.client.admin.users import delete_credential, list_credentials, set_credential
from kbroker.client.errors import BrokerError
from kbroker.common.security.acl import Acl, AclOperation, AclResource, PatternType, Permission
from kbroker.common.security.credentials import ITERATIONS_MIN, SCRAM_BY_CODE, SCRAM_BY_NAME
from kbroker.harness.control.errors import ControlError, InvalidArgument, unknown
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.signatures import About
from kbroker.security.authentication.scram_users import upsertion
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_acls import DeleteAclsFilter

from .context import Context, Page, Search, matches, paged

GivenAcl = Annotated[dict[str, str], About("an ACL, like a row of the list")]
User = Annotated[str, About("the name of the user")]
Mechanism = Annotated[str, About("SCRAM-SHA-256 or SCRAM-SHA-512")]

_CODES: Final[dict[str, type[IntEnum]]] = {
    "resource_type": AclResource,
    "pattern_type": PatternType,
    "operation": AclOperation,
    "permission": Permission,
}
# Without the codes of filters, with which removing one ACL would remove many.
ACL_CHOICES: Final = {
    field: {code_text(c): int(c) for c in codes if c.name not in ("UNKNOWN", "ANY", "MATCH")}
    for field, codes in _CODES.items()
}
_FIELDS: Final = (*Acl._fields[:-1], "permission")


async def acls(context: Context, search: Search = "", page: Page = 1) -> Fields:
    """List the ACLs, sorted by principal, or say how to get an authorizer."""
    every = _filter(
        AclResource.ANY, None, PatternType.ANY, None, None, AclOperation.ANY, Permission.ANY
    )
    try:
        found = await list_acls(context.cluster, every)
    except BrokerError as error:
        if error.code is not ErrorCode.SECURITY_DISABLED:
            raise
        return {"rows": [], "authorizer_advice": AUTHORIZER_ADVICE}
    found.sort(key=lambda acl: (acl.principal, acl))
    rows = [row for row in map(acl_fields, found) if matches(search, " ".join(row.values()))]
    shown, pager = paged(rows, page)
    return {"rows": shown, **pager}


async def add_acl(context: Context, acl: GivenAcl) -> Fields:
    """Create an ACL, and tell whether it is new."""
    given = _parse(acl)
    try:
        wanted = given._replace(
            principal=principal_of(given.principal), host=checked_host(given.host)
        )
    except ValueError as error:
        raise InvalidArgument(f"This ACL would match no client: {error}.") from error
    is_new = wanted not in await list_acls(context.cluster, _filter(*wanted))
    await create_acls(context.cluster, [wanted])
    return {"is_new": is_new}


async def remove_acl(context: Context, acl: GivenAcl) -> None:
    """Delete exactly this ACL."""
    if not await delete_acls(context.cluster, [_filter(*_parse(acl))]):
        raise ControlError("There is no such ACL.")


async def users(context: Context, search: Search = "", page: Page = 1) -> Fields:
    """List the SCRAM credentials."""
    rows = [
        {"user": user, "mechanism": SCRAM_BY_CODE[code].name, "iterations": iterations}
        for user, code, iterations in await list_credentials(context.cluster)
        if code in SCRAM_BY_CODE and matches(search, user)
    ]
    shown, pager = paged(rows, page)
    return {"rows": shown, **pager}


async def set_user(
    context: Context,
    user: User,
    mechanism: Mechanism,
    password: Annotated[str, About("the new password")],
    replace: Annotated[bool, About("go ahead even if the user exists")] = False,
) -> Fields:
    """Set a password. Without `replace`, only return the `existing` mechanisms if there are any."""
    if not user.isascii():
        raise InvalidArgument("The name of a SCRAM user must be ASCII, or the user cannot log in.")
    if not password:
        raise InvalidArgument("Enter a password.")
    scram = SCRAM_BY_CODE[_code(mechanism)]
    if not replace:
        found = await list_credentials(context.cluster)
        codes = [each.mechanism for each in found if each.user == user]
        if existing := [SCRAM_BY_CODE[code].name for code in codes if code in SCRAM_BY_CODE]:
            return {"existing": existing}
    await set_credential(context.cluster, upsertion(scram, user, password, ITERATIONS_MIN))
    return {}


async def delete_user(context: Context, user: User, mechanism: Mechanism) -> None:
    """Delete a credential."""
    await delete_credential(context.cluster, user, _code(mechanism))


def _code(mechanism: str) -> int:
    if mechanism not in SCRAM_BY_NAME:
        raise unknown("mechanism", mechanism, SCRAM_BY_NAME)
    return SCRAM_BY_NAME[mechanism].code


def _parse(given: dict[str, str]) -> Acl:
    if given.keys() != {*_FIELDS}:
        raise InvalidArgument(f"An ACL has the fields {', '.join(_FIELDS)}.")
    for field, choices in ACL_CHOICES.items():
        if given[field] not in choices:
            raise unknown(f"value of {field}", given[field], choices)
    resource, pattern, operation, permission = (ACL_CHOICES[each][given[each]] for each in _CODES)
    name, principal, host = given["resource_name"], given["principal"], given["host"]
    return Acl(resource, name, pattern, principal, host, operation, permission)


def _filter(
    resource: int,
    name: str | None,
    pattern: int,
    principal: str | None,
    host: str | None,
    operation: int,
    permission: int,
) -> DeleteAclsFilter:
    return DeleteAclsFilter(
        resource_type_filter=resource,
        resource_name_filter=name,
        pattern_type_filter=pattern,
        principal_filter=principal,
        host_filter=host,
        operation=operation,
        permission_type=permission,
    )
