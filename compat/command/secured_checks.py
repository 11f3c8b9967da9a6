"""The recorded scenarios of logins and ACLs: which of them a run with a login can judge, and how.

They were recorded with fixed users, and also at a controller. Here the run's login is the
administrator, and the other users are SCRAM users that it creates.
"""

from __future__ import annotations

import re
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
from kbroker.compat.raw import RawClient
from kbroker.compat.reports.results import Field, Outcome
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_acls import CreateAclsResponse

from .assumptions import AUTO_CREATION, DISPOSABLE, ONE_BROKER

if TYPE_CHECKING:
    from kbroker.common.releases.release import Release
    from kbroker.compat.differential.scenario_runner import Observations
    from kbroker.compat.reports.results import Check, Difference

    from .target import Target

# Quotas need the recorded broker's settings.
LEFT_OUT = ("throttling.", "logins.at_a_controller")
STEPS_LEFT_OUT = re.compile(
    r"controller |from |APIs$"  # they need a controller, or depend on the addresses or the listener
    r"|afterwards |stored$"  # they need every earlier step, and the guard withholds some
    r"|(Sasl\w+|ApiVersions) a"  # they are part of a login, which behaviour.logins tests
    # Kafka added these values and validations over time, without a new version of CreateAcls.
    r"|v\d (operation=1[345]|resource_type=7|principal=\w*|host=(.*/.*)?)$"
)
WITHOUT_USERS = ("acls.created", "acls.filtered")
# An ACL on the cluster or on "*" can lock others out, if resources without ACLs are open to all.
ON_SHARED_RESOURCES = ("rights.cluster_", "acls.filtered")
AUTO_CREATING = re.compile(r"Metadata v\d+ #[23]")  # the steps that need the right to create topics
OPEN_TO_ALL = "allow.everyone.if.no.acl.found"
# These send every API. Other scenarios compare the rest of its responses.
ONLY_OF_RIGHTS = ("rights.", "topic_ids.", "logins.")
NOT_LOGGED_IN = re.compile(rf"^({CLOSED}|{SILENT})$|ILLEGAL_SASL_STATE|AUTH\w+_FAILED")


def secured_recordings(release: Release) -> dict[str, Observations]:
    """Return the recorded scenarios that the run's login adds."""
    if login.chosen() is None or not recorded_secured(release).exists():
        return {}
    return {
        name: replace(
            one, transcript=[e for e in one.transcript if not STEPS_LEFT_OUT.match(e.step)]
        )
        for name, one in read(recorded_secured(release)).scenarios.items()
        if not name.startswith(LEFT_OUT)
    }


def why_not_runnable(name: str, target: Target) -> str:
    """Return why a scenario cannot be judged on this broker with this login, or ""."""
    terms = RawClient.terms
    assert terms is not None
    assert terms.login is not None
    needs_users = name not in WITHOUT_USERS
    if needs_users and not terms.login.mechanism:
        return login.NEEDS_SASL
    if name.startswith("logins."):
        return ""
    if name.startswith(ON_SHARED_RESOURCES) and not terms.guard.is_disposable:
        return f"{DISPOSABLE}: it sets ACLs on the cluster or on all topics"
    if name.startswith(ONLY_OF_RIGHTS) and len(target.nodes) > 1:
        return ONE_BROKER
    if ApiKey.DELETE_ACLS not in target.served:
        return "the run could not remove its ACLs, since DeleteAcls is not advertised"
    trial = creation_request([marker_acl(f"trial{terms.guard.mark}acl")])
    try:
        with RawClient(target.broker.host, target.broker.port) as raw:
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
    if not check.id.startswith(ONLY_OF_RIGHTS) or check.outcome is not Outcome.DIFFERENT:
        return check
    kept, not_compared = [], list(check.not_compared)
    for one in check.differences:
        if (fields := _fields_of_rights(check.id, one, target)) or one.is_preparation:
            kept.append(replace(one, fields=fields))
        else:
            not_compared.append(one.step)
    check = replace(check, differences=kept, not_compared=not_compared)
    if not all(one.is_preparation for one in kept):
        return check
    if not kept and len(not_compared) < check.steps:
        return replace(check, outcome=Outcome.EQUAL)
    return replace(check, outcome=Outcome.NOT_JUDGED, reason="it differs, but not in its refusals")


def _fields_of_rights(check_id: str, difference: Difference, target: Target) -> tuple[Field, ...]:
    if check_id.startswith("logins."):  # any way to refuse a request will do
        outcomes = difference.expected, difference.actual
        kafka_refuses, broker_refuses = (NOT_LOGGED_IN.search(str(one)) for one in outcomes)
        return (Field("", *outcomes),) if kafka_refuses and not broker_refuses else ()
    if AUTO_CREATING.match(difference.step) and _setting(target, AUTO_CREATION) != "true":
        return ()
    return tuple(filter(_is_of_rights, difference.fields))


def _is_of_rights(field: Field) -> bool:
    """Return whether only one broker refuses something, or shows what the user may not see."""
    expected, actual = str(field.expected), str(field.actual)
    refusals = [re.findall(r"\w+_AUTHORIZATION_FAILED", one) for one in (expected, actual)]
    is_leak = "-theirs" in actual and "-theirs" not in expected and "message" not in field.path
    return refusals[0] != refusals[1] or is_leak or "authorized_operations" in field.path


def _setting(target: Target, name: str) -> str:
    return str(target.settings.get(name, (None,))[0]).lower()
