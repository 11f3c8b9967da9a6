"""The recorded scenarios of logins and ACLs: which of them a run with a login can judge, and how.

They were recorded with fixed users, and also at a controller. Here the run's login is the
administrator, and the other users are SCRAM users that it creates.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.client.admin.acls import creation_request
from kbroker.compat import login
from kbroker.compat.access import ACL_VERSION, listed_acls
from kbroker.compat.compare import CLOSED, SILENT
from kbroker.compat.differential.recording import read
from kbroker.compat.differential.secured import marker_acl, recorded_secured
from kbroker.compat.guard import EVERYONE, SHARED_RESOURCES
from kbroker.compat.leftovers import FAILURES
from kbroker.compat.marks import Access
from kbroker.compat.reports.circumstances import DENIALS, LOGIN_FAILURES, error_codes, leaves
from kbroker.compat.reports.results import Field, Outcome
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_acls import CreateAclsResponse

from .assumptions import AUTO_CREATION, DISPOSABLE, ONE_BROKER

if TYPE_CHECKING:
    from kbroker.common.releases.release import Release
    from kbroker.compat.differential.scenario_runner import Observations
    from kbroker.compat.differential.scenarios import Scenario
    from kbroker.compat.raw import Connector
    from kbroker.compat.reports.results import Check, Difference
    from kbroker.compat.tree import Tree

    from .target import Target

OPEN_TO_ALL = "allow.everyone.if.no.acl.found"


def secured_recordings(release: Release) -> dict[str, Observations]:
    """Return the recorded scenarios that the run's login adds."""
    if login.chosen() is None or not recorded_secured(release).exists():
        return {}
    return {
        name: replace(one, transcript=steps)
        for name, one in read(recorded_secured(release)).scenarios.items()
        if (steps := [each for each in one.transcript if Access.LEFT_OUT not in each.marks])
    }


def why_not_runnable(scenario: Scenario, target: Target, connector: Connector) -> str:
    """Return why a scenario cannot be judged on this broker with this login, or ""."""
    assert connector.guard is not None
    assert connector.login is not None
    needs_users = Access.NO_USERS not in scenario.marks
    if needs_users and not connector.login.mechanism:
        return login.NEEDS_SASL
    if Access.NO_LOGIN in scenario.marks:
        return ""
    # Such an ACL can lock others out, if resources without ACLs are open to all.
    if Access.SHARED in scenario.marks and not connector.guard.is_disposable:
        return f"{DISPOSABLE}: {Access.SHARED.value}"
    if Access.REFUSALS in scenario.marks and len(target.nodes) > 1:
        return ONE_BROKER
    if ApiKey.DELETE_ACLS not in target.served:
        return "the run could not remove its ACLs, since DeleteAcls is not advertised"
    trial = creation_request([marker_acl(f"trial{connector.guard.mark}acl")])
    try:
        with connector.connect(target.broker.host, target.broker.port) as raw:
            acls = listed_acls(raw)
            (result,) = raw.ask(trial, ACL_VERSION, CreateAclsResponse).results
        error = ErrorCode(result.error_code)
    except FAILURES as failure:
        return f"the run cannot list and create ACLs: {failure}"
    if error:
        return f"needs an authorizer, and a login that may create ACLs ({error.name})"
    is_open = _setting(target, OPEN_TO_ALL) == "true" or any(
        one.principal_filter == EVERYONE and one.resource_name_filter in SHARED_RESOURCES
        for one in acls
    )
    return "assumes that a new user has no rights" if needs_users and is_open else ""


def only_of_rights(check: Check, target: Target) -> Check:
    """Return a check without the differences that have nothing to do with authorization."""
    if check.outcome is not Outcome.DIFFERENT:
        return check
    kept, not_compared = [], list(check.not_compared)
    for one in check.differences:
        if (fields := _fields_of_rights(one, target)) or one.is_preparation:
            kept.append(replace(one, fields=fields))
        else:
            not_compared.append(one.step)
    check = replace(check, differences=kept, not_compared=not_compared)
    if not all(one.is_preparation for one in kept):
        return check
    if not kept and len(not_compared) < check.steps:
        return replace(check, outcome=Outcome.EQUAL)
    return check.excused("it differs, but not in its refusals")


def _fields_of_rights(difference: Difference, target: Target) -> tuple[Field, ...]:
    if Access.NO_LOGIN in difference.marks:
        outcomes = difference.expected, difference.actual
        kafka_refuses, broker_refuses = map(_asks_for_a_login, outcomes)
        return (Field("", *outcomes),) if kafka_refuses and not broker_refuses else ()
    if Access.REFUSALS not in difference.marks:
        return difference.fields
    if Access.AUTO_CREATING in difference.marks and _setting(target, AUTO_CREATION) != "true":
        return ()
    return tuple(filter(_is_of_rights, difference.fields))


def _asks_for_a_login(outcome: Tree) -> bool:
    return outcome in (CLOSED, SILENT) or bool(error_codes(outcome) & (DENIALS | LOGIN_FAILURES))


def _is_of_rights(field: Field) -> bool:
    """Return whether only one broker refuses something, or shows what the user may not see."""
    sides = [[str(value) for _, value in leaves(one)] for one in (field.expected, field.actual)]
    expected, actual = ([value for value in side if value in DENIALS] for side in sides)
    may_see, sees = ("-theirs" in str(one) for one in (field.expected, field.actual))
    is_leak = sees and not may_see and "message" not in field.path
    return expected != actual or is_leak or "authorized_operations" in field.path


def _setting(target: Target, name: str) -> str:
    return str(target.settings.get(name, (None,))[0]).lower()
