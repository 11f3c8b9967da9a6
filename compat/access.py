"""The SCRAM users and the ACLs that a run makes for itself on someone else's broker."""

import secrets
from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.common.security.credentials import ITERATIONS_MIN, SCRAM_BY_NAME
from kbroker.compat import login
from kbroker.compat.kit.waiting import attempts
from kbroker.compat.served import NotServed, Prefer
from kbroker.security.authentication.scram_users import upsertion
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    ScramCredentialDeletion,
)
from kbroker.wire.messages.delete_acls import (
    DeleteAclsFilter,
    DeleteAclsRequest,
    DeleteAclsResponse,
)
from kbroker.wire.messages.describe_acls import DescribeAclsRequest, DescribeAclsResponse
from kbroker.wire.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
)
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.raw import Connector, RawClient

ANY = 1  # in each enum of a filter
ACL_VERSION = Prefer(3, oldest=1)  # version 0 has no prefixed ACLs


def create_user(connector: Connector, host: str, port: int, name: str) -> login.Login:
    """Create a user with a random password, and return its login once that works.

    Raises NotServed if the listener has no SCRAM, or the broker refuses to create the user.
    """
    admin = connector.login
    assert admin is not None
    with connector.connect(host, port, login=admin.without_sasl()) as raw:
        handshake = SaslHandshakeRequest(mechanism=admin.mechanism)
        offered = [admin.mechanism, *raw.ask(handshake, 1, SaslHandshakeResponse).mechanisms]
    mechanism = next((one for one in offered if one in SCRAM_BY_NAME), None)
    if mechanism is None:
        raise NotServed("SCRAM is not advertised, so the run cannot create users of its own")
    password = secrets.token_urlsafe()
    credential = upsertion(SCRAM_BY_NAME[mechanism], name, password, ITERATIONS_MIN)
    request = AlterUserScramCredentialsRequest(upsertions=[credential])
    try:
        with connector.connect(host, port) as raw:
            (result,) = raw.ask(request, Prefer(0), AlterUserScramCredentialsResponse).results
    finally:
        credential.salted_password = b""  # a report may show the request
    if result.error_code:
        raise NotServed(f"a new SCRAM user is refused: {ErrorCode(result.error_code).name}")
    user = admin.as_user(name, password, mechanism)
    for _ in attempts("the new user cannot log in"):
        with suppress(login.LoginFailed), connector.connect(host, port, login=user):
            break
    return user


def delete_users(raw: RawClient, is_own: Callable[[str], bool]) -> list[str]:
    """Delete one credential of each of the run's users, and return their names."""
    everyone = DescribeUserScramCredentialsRequest(users=None)
    deletions = [
        ScramCredentialDeletion(name=one.user, mechanism=one.credential_infos[0].mechanism)
        for one in raw.ask(everyone, Prefer(0), DescribeUserScramCredentialsResponse).results
        if is_own(one.user) and one.credential_infos
    ]
    if deletions:
        request = AlterUserScramCredentialsRequest(deletions=deletions)
        raw.ask(request, Prefer(0), AlterUserScramCredentialsResponse)
    return [one.name for one in deletions]


def listed_acls(raw: RawClient) -> list[DeleteAclsFilter]:
    """Return the ACLs that the guard shows, each as a filter that matches nothing else."""
    everything = DescribeAclsRequest(ANY, None, ANY, None, None, ANY, ANY)
    return [
        DeleteAclsFilter(
            resource.resource_type,
            resource.resource_name,
            resource.pattern_type,
            acl.principal,
            acl.host,
            acl.operation,
            acl.permission_type,
        )
        for resource in raw.ask(everything, ACL_VERSION, DescribeAclsResponse).resources
        for acl in resource.acls
    ]


def delete_acls(raw: RawClient, is_own: Callable[[str], bool]) -> list[DeleteAclsFilter]:
    """Delete the ACLs whose resource or principal is the run's own, and return them."""
    own = [
        one
        for one in listed_acls(raw)
        if is_own(one.resource_name_filter or "") or is_own(one.principal_filter or "")
    ]
    if own:
        raw.ask(DeleteAclsRequest(filters=own), ACL_VERSION, DeleteAclsResponse)
    return own
