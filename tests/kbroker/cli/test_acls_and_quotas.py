"""`kbroker acls` and `kbroker quotas`."""

import pytest

from kbroker.cli import parser_of
from kbroker.cli.shared.remote import with_cluster
from kbroker.client.admin.acls import create_acls
from kbroker.common.security.acl import Acl, AclOperation, AclResource, PatternType, Permission
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER
from kbroker.testing import broker


@pytest.fixture(scope="module")
def served():
    settings = {"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": "User:ANONYMOUS"}
    with broker(settings=settings) as kafka:
        yield kafka


def test_acls_are_added_listed_and_removed(terminal):
    def acls(line):
        found = terminal.run_json("acls", *line.split())
        return [
            f"{each['permission']} {each['operation']} {each['resource_name']}" for each in found
        ]

    acls("add --principal zoë --consumer --topic orders --group g")
    acls("add --principal User:* --deny --operation AlterConfigs --topic or --prefixed")
    on_orders = ["allow read orders", "allow describe orders"]
    assert acls("list --topic orders") == ["deny alter-configs or", *on_orders]
    assert acls("list --deny") == acls("list --prefixed") == ["deny alter-configs or"]
    assert acls("remove --topic orders --dry-run") == acls("remove --topic orders") == on_orders
    assert "Removed 1 ACL." in terminal.run("acls", "remove", "--principal", "zoë")
    assert acls("list") == ["deny alter-configs or"]


def test_a_name_that_ends_in_a_space_is_quoted_in_the_table(terminal):
    words = "--principal", "bob", "--operation", "read", "--topic", "spaced "
    assert '"spaced "' in terminal.run("acls", "add", *words)
    assert '"spaced "' in terminal.run("acls", "remove", *words)


def test_a_principal_is_trimmed_and_one_stored_with_a_space_can_be_removed(terminal, served):
    words = "--principal", "User: carol", "--operation", "read", "--topic", "carols"
    assert terminal.run_json("acls", "add", *words)[0]["principal"] == "User:carol"
    served.acls.add("User: carol", ["write"], topic="carols")
    assert len(terminal.run_json("acls", "list", "--principal=carol")) == 2
    codes = AclOperation.READ, Permission.ALLOW
    stored = Acl(AclResource.TOPIC, "carols", PatternType.LITERAL, "User: carol", "*", *codes)
    arguments = parser_of("acls").parse_args(["list"])
    with_cluster(arguments, lambda cluster: create_acls(cluster, [stored]))
    assert len(terminal.run_json("acls", "remove", "--principal=User: carol")) == 3
    assert "empty" in terminal.run("acls", "add", "--principal=User: ", *words[2:], status=1)


def test_without_an_authorizer_the_error_says_how_to_get_one(terminal):
    with broker() as kafka:
        for line in ("list", "add --principal a --operation read --topic t"):
            error = terminal.run("acls", *line.split(), f"--bootstrap={kafka.bootstrap}", status=1)
            assert f"authorizer.class.name={STANDARD_AUTHORIZER}" in error


def test_quotas_are_set_listed_and_removed(terminal):
    terminal.run("quotas", "set", "--user", "a", "producer_byte_rate=1e6", "request_percentage=0.5")
    terminal.run("quotas", "set", "--user", "a", "--default-client-id", "consumer_byte_rate=5")
    assert "<default>" in terminal.run("quotas", "list")
    assert terminal.run("quotas", "remove", "--user", "a") == "Removed 2 quotas.\n"
    assert terminal.run_json("quotas", "list", "--user", "a") == [
        {"entity": {"user": "a", "client-id": None}, "quotas": {"consumer_byte_rate": 5}}
    ]


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("acls remove", "Name a --principal"),
        ("acls add --principal a --topic t", "Name an --operation"),
        ("acls add --principal a --producer --group g", "applies only to --topic"),
        ("acls add --principal a --cluster --operation any", "is not one of all, read"),
        ("acls add --principal a --cluster --operation all --host pc", "not an IP address"),
        ("quotas set producer_byte_rate=1", "Name a --user"),
        ("quotas set --user a producer_byte_rate=nan", "a number above 0"),
        ("quotas set --user a producer_byte_rate=1.5", "fractional"),
        ("quotas remove --default-ip producer_byte_rate", "Use connection_creation_rate"),
    ],
)
def test_invalid_acls_and_quotas_arguments_are_explained(terminal, line, message):
    assert message in terminal.run(*line.split(), status=1)
