"""The authorizer's decisions, its cache and its settings."""

from dataclasses import replace

import pytest

from kbroker.common.security.acl import (
    AclOperation,
    AclResource,
    Permission,
)
from kbroker.common.security.hosts import matches_host
from kbroker.common.security.principal import CONTROL, Principal
from kbroker.config import BrokerConfig, ConfigError
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER, AuthorizerSettings
from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.security.authorization import authorizer as module
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from kbroker.wire.messages.produce import ProduceResponse
from kbroker.wire.records.access_control_entry_record import AccessControlEntryRecord
from tests.kbroker.broker.broker_parts import connection
from tests.kbroker.security.authorization.authorizing_broker import (
    DENIED,
    acl,
    add,
    batch,
    fetching,
    producing,
    running,
)

ALICE, ROOT = Principal("alice"), Principal("root")
DENY = {"permission_type": Permission.DENY}


def authorizer(*acls, allows_without_acl=False, has_loaded=lambda: True):
    image = MetadataImage()
    for number, each in enumerate(acls):
        image.kept.acls.add(AccessControlEntryRecord(id=bytes([number]), **each._asdict()))
    return module.Authorizer(
        image, AuthorizerSettings(frozenset([str(ROOT)]), allows_without_acl), has_loaded
    )


def may(deciding, operation="READ", name="t", principal=ALICE, host="10.0.0.1"):
    access = deciding.access(replace(connection(), principal=principal, peer_host=host))
    return access.allows(AclOperation[operation], AclResource.TOPIC, name)


def test_an_allowed_operation_implies_describe_and_a_denied_one_does_not_deny_it():
    assert may(authorizer(acl("READ"), acl("WRITE", **DENY)), "DESCRIBE")
    assert not may(authorizer(acl("READ")), "DESCRIBE_CONFIGS")


def test_deny_acls_do_not_apply_to_super_users():
    deciding = authorizer(acl("ALL", "*", principal="User:*", **DENY), acl("READ"))
    principals = (ROOT, CONTROL, ALICE, Principal("control"), Principal("root", "Group"))
    assert [each for each in principals if may(deciding, principal=each)] == [ROOT, CONTROL]


def test_allow_everyone_if_no_acl_found_applies_only_to_resources_without_acls():
    deciding = authorizer(acl("WRITE", principal="User:bob"), allows_without_acl=True)
    assert [may(deciding, name=name) for name in "tu"] == [False, True]


def test_only_super_users_are_authorized_until_the_acls_are_loaded():
    is_loaded = False
    deciding = authorizer(allows_without_acl=True, has_loaded=lambda: is_loaded)
    assert (may(deciding), may(deciding, principal=ROOT)) == (False, True)
    is_loaded = True
    assert may(deciding)


def test_the_authorizer_cache_is_bounded_and_distinguishes_hosts(monkeypatch):
    monkeypatch.setattr(module, "CACHED_MAX", 10)
    deciding = authorizer(acl("READ", host="10.0.0.0/30"))
    assert [n for n in range(100) if may(deciding, host=f"10.0.0.{n}")] == [0, 1, 2, 3]
    assert len(deciding._clients) <= 10


@pytest.mark.parametrize(
    ("pattern", "host", "expected"),
    [
        ("0:0:0:0:0:0:0:1", "::1", True),
        ("10.9.9.9/8", "::ffff:10.0.0.1", True),
        ("fe80::/10", "fe80::1%eth0", True),
        ("::/0", "10.0.0.1", False),
        ("localhost", "127.0.0.1", False),
    ],
)
def test_an_acl_host_matches_by_ip_address_or_cidr_range(pattern, host, expected):
    assert matches_host(pattern, host) is expected


@pytest.mark.parametrize("key", ["super.users", "allow.everyone.if.no.acl.found"])
def test_an_invalid_authorizer_setting_is_rejected_and_names_its_key(key):
    with pytest.raises(ConfigError, match=key):
        BrokerConfig({"authorizer.class.name": STANDARD_AUTHORIZER, key: "alice"})


async def test_a_fetch_by_topic_id_returns_records_only_of_readable_topics(autojump_clock):
    async def fetch(topic_id):
        request = fetching()
        request.topics[0].topic_id = topic_id
        (found,) = (await alice.call(request, FetchResponse, 13)).responses[0].partitions
        return found.error_code, bool(found.records)

    async with running() as (admin, alice):
        await admin.call(producing(batch(), topics=("t", "u")), ProduceResponse, 9)
        await add(admin, acl("READ"))
        topics = (await admin.call(MetadataRequest(topics=None), MetadataResponse, 12)).topics
        ids = {each.name: each.topic_id for each in topics}
        assert await fetch(ids["t"]) == (ErrorCode.NONE, True)
        assert await fetch(ids["u"]) == (DENIED, False)
        assert await fetch(b"n" * 16) == (ErrorCode.UNKNOWN_TOPIC_ID, False)
