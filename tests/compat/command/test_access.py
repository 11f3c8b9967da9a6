"""With a login, a run tests logins and ACLs, and touches only its own users and ACLs."""

from contextlib import nullcontext
from pathlib import Path

import pytest

from kbroker.client.admin.acls import creation_request
from kbroker.common.security.acl import AclResource, PatternType
from kbroker.compat.access import listed_acls
from kbroker.compat.brokers import Address
from kbroker.compat.command.assumptions import DISPOSABLE
from kbroker.compat.command.secured_checks import only_of_rights, why_not_runnable
from kbroker.compat.command.target import Target
from kbroker.compat.differential.scenarios import secured_scenarios
from kbroker.compat.differential.scenarios.secured.acls import reading
from kbroker.compat.guard import Guard, Unsafe
from kbroker.compat.leftovers import Asker
from kbroker.compat.login import Login
from kbroker.compat.marks import Access
from kbroker.compat.raw import Connector
from kbroker.compat.reports.results import Check, Difference, Field, Outcome
from kbroker.testing import broker as own_broker
from kbroker.wire.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
)

from .messages import frame, screened
from .running import checks, compat

OWN, FOREIGN = "t-mark-1", "orders"


def creation(name, kind=AclResource.TOPIC):
    acl = {"resource_type": kind, "resource_name": name, "principal": f"User:{OWN}"}
    return frame("CREATE_ACLS", creations=[acl])


def deletion(name, user, pattern=PatternType.LITERAL):
    one = {"resource_name_filter": name, "principal_filter": user, "pattern_type_filter": pattern}
    return frame("DELETE_ACLS", filters=[one])


def credentials(change, name):
    return frame("ALTER_USER_SCRAM_CREDENTIALS", **{change: [{"name": name}]})


ALLOWED = [creation(OWN), deletion(OWN, None), deletion("*", OWN), credentials("upsertions", OWN)]
WITHHELD = [
    *(creation(FOREIGN), creation("*"), creation(OWN, AclResource.CLUSTER)),
    *(deletion(FOREIGN, None), deletion(None, OWN), deletion(OWN, None, PatternType.MATCH)),
    *(credentials("upsertions", FOREIGN), credentials("deletions", FOREIGN)),
]


@pytest.mark.parametrize("has_login", [True, False])
def test_only_a_run_with_a_login_may_change_acls_and_users_and_only_its_own(has_login):
    for request in ALLOWED + WITHHELD:
        with nullcontext() if has_login and request in ALLOWED else pytest.raises(Unsafe):
            Guard("-mark-", has_login=has_login).check(request)


def test_a_listing_of_acls_shows_no_foreign_user_or_resource():
    acls = [{"principal": f"User:{name}"} for name in (OWN, "*", "alice")]
    resources = [{"resource_name": "*", "acls": acls}, {"resource_name": FOREIGN, "acls": acls[1:]}]
    (shown,) = screened(Guard("-mark-"), "DESCRIBE_ACLS", resources=resources).resources
    assert [one.principal for one in shown.acls] == [f"User:{OWN}", "User:*"]


@pytest.mark.parametrize(
    ("field", "outcome"),
    [
        (Field("error_code", "TOPIC_AUTHORIZATION_FAILED", "NONE"), "different"),
        (Field("error_code", "NONE", "GROUP_AUTHORIZATION_FAILED"), "different"),
        (Field("groups", ["@-mine"], ["@-mine", "@-theirs"]), "different"),
        (Field("error_code", "NONE", "INVALID_REQUEST"), "not judged"),
    ],
)
def test_a_scenario_of_rights_reports_only_differences_in_authorization(field, outcome):
    found = [Difference(step="", fields=(field,), marks={Access.REFUSALS})]
    check = Check("rights.read_user/Fetch/v4", "security", Outcome.DIFFERENT, differences=found)
    assert only_of_rights(check, Target(None, {}, 1, {}, {})).outcome == outcome


@pytest.mark.parametrize(
    ("error", "outcome"), [("ILLEGAL_SASL_STATE", "equal"), ("NONE", "different")]
)
def test_a_request_before_the_login_may_be_refused_in_any_way_but_not_served(error, outcome):
    both = {"expected": "closed", "actual": {"error_code": error}}
    found = [Difference(step="", marks={Access.NO_LOGIN}, **both)]
    check = Check("logins.at_a_broker/Fetch/v18", "security", Outcome.DIFFERENT, "", found, steps=4)
    assert only_of_rights(check, Target(None, {}, 1, {}, {})).outcome == outcome


@pytest.mark.parametrize("is_disposable", [False, True])
def test_acls_on_the_cluster_or_on_all_topics_are_set_only_if_it_is_disposable(
    tmp_path, is_disposable
):
    path = tmp_path / "client.properties"
    path.write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=a\nsasl.password=b\n"
    )
    guard = Guard("-mark-", is_disposable=is_disposable)
    connector = Connector(guard, Login(str(path)), 1)
    target = Target(None, {}, 1, {}, {})  # it lacks DeleteAcls, so no trial is sent
    names = [one.name for one in secured_scenarios()]
    shared = [name for name in names if name.startswith(("rights.cluster_", "acls.filtered"))]
    held = [
        one.name
        for one in secured_scenarios()
        if DISPOSABLE in why_not_runnable(one, target, connector)
    ]
    assert shared
    assert held == ([] if is_disposable else shared)


@pytest.fixture
def secured():
    """Provide the arguments that reach a broker with an authorizer, and an admin's connection."""
    with own_broker(secure=True, settings={"connections.max.reauth.ms": 600_000}) as kafka:
        path, address = Path(kafka.secure_dir, "admin.properties"), Address.parse(kafka.bootstrap)
        with Asker(address.host, address.port, Connector(None, Login(str(path)))) as admin:
            yield (kafka.bootstrap, f"--command-config={path}"), admin


def acls_and_users(admin):
    return listed_acls(admin), admin.newest(DescribeUserScramCredentialsRequest(users=None)).results


@pytest.mark.parametrize(
    "more",
    [
        [],
        pytest.param(checks("acls", "rights", "logins"), marks=pytest.mark.full),
        pytest.param([*checks("acls", "rights"), "--disposable"], marks=pytest.mark.full),
    ],
)
def test_logins_and_acls_are_judged_and_those_of_others_stay_as_they_are(secured, tmp_path, more):
    words, admin = secured
    admin.newest(creation_request([reading("payroll", "carol"), reading("*", "carol")]))
    before = acls_and_users(admin)
    selected = checks("behaviour.logins", "acls.combined", "rights.read_user/Produce")
    ended = compat(tmp_path, *words, *selected, *more)
    assert (ended.different, ended.status, ended.report["left_behind"]) == ([], 0, [])
    for start in (word.removeprefix("--check=") for word in selected):
        outcomes = {found for name, found in ended.outcomes().items() if name.startswith(start)}
        assert outcomes == {("equal", "")}, start
    assert acls_and_users(admin) == before


@pytest.mark.full
def test_rights_are_not_judged_if_an_acl_gives_some_to_every_user(secured, tmp_path):
    words, admin = secured
    admin.newest(creation_request([reading("*", "*")]))
    outcomes = compat(tmp_path, *words, *checks("rights.nothing_user")).outcomes()
    assert set(outcomes.values()) == {("not judged", "assumes that a new user has no rights")}
