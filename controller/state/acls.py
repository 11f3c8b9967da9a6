"""Decides CreateAcls and DeleteAcls. Source: AclApis, AclControlManager."""

from itertools import chain
from typing import TYPE_CHECKING

from kbroker.common.security.acl import (
    CLUSTER_NAME,
    Acl,
    AclOperation,
    AclResource,
    PatternType,
    Permission,
)
from kbroker.common.security.hosts import parse_address, parse_range
from kbroker.controller.features import CIDR_HOSTS_SINCE
from kbroker.turns.steps import converted
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.create_acls import (
    AclCreation,
    AclCreationResult,
    CreateAclsRequest,
    CreateAclsResponse,
)
from kbroker.wire.messages.delete_acls import (
    DeleteAclsFilter,
    DeleteAclsFilterResult,
    DeleteAclsMatchingAcl,
    DeleteAclsRequest,
    DeleteAclsResponse,
)
from kbroker.wire.records.access_control_entry_record import AccessControlEntryRecord
from kbroker.wire.records.remove_access_control_entry_record import RemoveAccessControlEntryRecord
from kbroker.wire.uuids import random_uuid

from .acl_selection import select
from .assignments import RECORDS_A_REQUEST_MAX, TOO_MANY_RECORDS
from .result import Result

if TYPE_CHECKING:
    from kbroker.common.releases.release import Release
    from kbroker.controller.context import DecisionContext
    from kbroker.turns.steps import Steps
    from kbroker.wire.message import Message

TWO_PHASE_COMMIT = "transaction.two.phase.commit.enable"  # came with the operation (KIP-939)


def decide_create_acls(
    context: DecisionContext, request: CreateAclsRequest
) -> Steps[Result[CreateAclsResponse]]:
    """Create each valid ACL that does not exist yet. Raises RequestError to refuse them all."""
    _check_authorizer(context)
    acls = yield from converted(request.creations, _acl)
    present: set[Acl] = set()
    for key in dict.fromkeys(
        (a.resource_type, a.pattern_type, a.resource_name, a.principal) for a in acls
    ):
        present.update((yield from converted(context.image.kept.acls.of_principal(*key), Acl.of)))
        yield
    records: list[Message] = []
    results: list[AclCreationResult] = []
    for acl in acls:
        yield
        try:
            _check_acl(acl, context.settings.release)
            _check_host(acl.host, context)
        except RequestError as error:
            results.append(AclCreationResult(error_code=error.code, error_message=error.message))
            continue
        results.append(AclCreationResult())
        if acl not in present:
            present.add(acl)
            records.append(AccessControlEntryRecord(id=random_uuid(context.rng), **acl._asdict()))
        if len(records) > RECORDS_A_REQUEST_MAX:
            raise RequestError(ErrorCode.POLICY_VIOLATION, TOO_MANY_RECORDS)
    return Result(tuple(records), CreateAclsResponse(results=results))


def decide_delete_acls(
    context: DecisionContext, request: DeleteAclsRequest
) -> Steps[Result[DeleteAclsResponse]]:
    """Remove the ACLs that each filter selects. Raises RequestError without an authorizer."""
    _check_authorizer(context)
    ids = list(context.image.kept.acls)
    acls = yield from converted(context.image.kept.acls.values(), Acl.of)
    selections = yield from select(acls, request.filters)
    removed: dict[int, DeleteAclsMatchingAcl] = {}  # by position in `acls`
    results: list[DeleteAclsFilterResult] = []
    for wanted, lists in zip(request.filters, selections, strict=True):
        total = sum(map(len, lists))
        selected = sorted(chain(*lists)) if total <= RECORDS_A_REQUEST_MAX else []
        new = [each for each in selected if each not in removed]
        yield 1 + len(selected)
        problem = _filter_problem(wanted, context.settings.release)
        if max(total, len(removed) + len(new)) > RECORDS_A_REQUEST_MAX:
            problem = (
                f"Cannot remove more than {RECORDS_A_REQUEST_MAX} acls in a single delete "
                "operation."
            )
        if problem is not None:
            results.append(
                DeleteAclsFilterResult(error_code=ErrorCode.INVALID_REQUEST, error_message=problem)
            )
            continue
        for position in new:
            removed[position] = DeleteAclsMatchingAcl(
                error_message=None, **acls[position]._asdict()
            )
            yield
        matching = [removed[each] for each in selected]
        results.append(DeleteAclsFilterResult(error_message=None, matching_acls=matching))
    records = tuple(RemoveAccessControlEntryRecord(id=ids[each]) for each in removed)
    return Result(records, DeleteAclsResponse(filter_results=results))


def _check_authorizer(context: DecisionContext) -> None:
    if not context.settings.has_authorizer:
        raise RequestError(ErrorCode.SECURITY_DISABLED, "No Authorizer is configured.")


def _acl(creation: AclCreation) -> Acl:
    """Convert a creation. Raises RequestError if it has a code that only filters may have."""
    if (
        creation.resource_type == AclResource.ANY
        or creation.resource_pattern_type in (PatternType.ANY, PatternType.MATCH)
        or creation.operation == AclOperation.ANY
        or creation.permission_type == Permission.ANY
    ):
        raise RequestError(ErrorCode.UNKNOWN_SERVER_ERROR)  # Kafka's IllegalArgumentException
    return Acl(
        creation.resource_type,
        creation.resource_name,
        creation.resource_pattern_type,
        creation.principal,
        creation.host,
        creation.operation,
        creation.permission_type,
    )


def _check_acl(acl: Acl, release: Release) -> None:
    if acl.resource_type == AclResource.CLUSTER and acl.resource_name != CLUSTER_NAME:
        raise _invalid(f"The only valid name for the CLUSTER resource is {CLUSTER_NAME}")
    if not acl.resource_name:
        raise _invalid("Invalid empty resource name")
    for field, code in (
        ("resourceType", AclResource(acl.resource_type)),
        ("patternType", PatternType(acl.pattern_type)),
        ("operation", _operation(acl.operation, release)),
        ("permissionType", Permission(acl.permission_type)),
    ):
        if not code:
            raise _invalid(f"Invalid {field} UNKNOWN")
    if ":" not in acl.principal:
        raise _invalid(
            f"Could not parse principal from `{acl.principal}` (no colon is present separating "
            "the principal type from the principal name)"
        )


def _check_host(host: str, context: DecisionContext) -> None:
    if CIDR_HOSTS_SINCE not in context.settings.release.metadata_level_names:
        return  # releases without ranges take any text
    if not host:
        raise _invalid("Host pattern cannot be null or empty")
    if "/" not in host:
        return
    if context.image.metadata_version < CIDR_HOSTS_SINCE:
        level = context.settings.release.metadata_level_names[CIDR_HOSTS_SINCE]
        raise RequestError(
            ErrorCode.UNSUPPORTED_VERSION,
            f"CIDR-based ACL host patterns require metadata version {level} or higher.",
        )
    problem = _range_problem(host)
    if problem is not None:
        raise _invalid(f"Invalid CIDR notation '{host}': {problem}")


def _range_problem(host: str) -> str | None:
    text, _, bits = host.partition("/")
    address = parse_address(text)
    if address is not None and address.version == 4 and ":" in text:
        return f"Could not parse [{text}] - not an IPv6 address"
    if parse_range(host) is not None:
        return None
    if address is None or not bits.isdigit():
        return f"Could not parse [{host}]"
    if address.version == 4:
        return f"Value [{bits}] not in range [0,32]"
    return f"Could not parse [{host}] - prefix length must be between 0 and 128"


def _operation(code: int, release: Release) -> AclOperation:
    """Return the operation with this code, or UNKNOWN if the release lacks it."""
    if code == AclOperation.TWO_PHASE_COMMIT and not release.has_key("BROKER", TWO_PHASE_COMMIT):
        return AclOperation.UNKNOWN
    return AclOperation(code)


def _filter_problem(wanted: DeleteAclsFilter, release: Release) -> str | None:
    if not (AclResource(wanted.resource_type_filter) and PatternType(wanted.pattern_type_filter)):
        return "Unknown patternFilter."
    if not (_operation(wanted.operation, release) and Permission(wanted.permission_type)):
        return "Unknown entryFilter."
    return None


def _invalid(message: str) -> RequestError:
    return RequestError(ErrorCode.INVALID_REQUEST, message)
