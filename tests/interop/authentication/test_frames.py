"""Logins and delegation tokens frame by frame. With `--broker apache`, Kafka passes them too."""

from base64 import b64encode
from contextlib import ExitStack

import pytest

from kbroker.common.security.credentials import SCRAM_BY_NAME
from kbroker.compat.kit.waiting import comes_to
from kbroker.compat.raw import ConnectionClosed, Connector, RawClient
from kbroker.security.authentication.sasl.scram import ScramClient
from kbroker.security.authentication.sasl.unsecured_tokens import unsecured_token
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest
from kbroker.wire.messages.create_delegation_token import (
    CreatableRenewers,
    CreateDelegationTokenRequest,
)
from kbroker.wire.messages.describe_delegation_token import (
    DescribeDelegationTokenOwner,
    DescribeDelegationTokenRequest,
)
from kbroker.wire.messages.expire_delegation_token import ExpireDelegationTokenRequest
from kbroker.wire.messages.metadata import MetadataRequest
from kbroker.wire.messages.renew_delegation_token import RenewDelegationTokenRequest
from kbroker.wire.messages.sasl_authenticate import SaslAuthenticateRequest
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest
from tests.kbroker.security.authentication.secured_broker import MECHANISMS, PASSWORD, SCRAM

GENERAL = (
    "Authentication failed during authentication due to invalid credentials with SASL mechanism "
)


class Client(RawClient):
    def call(self, request, version=None):
        version = request.MAX_VERSION if version is None else version
        return self.ask(request, version, API_TABLE[request.API_KEY].response)

    def handshake(self, mechanism, version=1):
        return self.call(SaslHandshakeRequest(mechanism=mechanism), version)

    def token(self, token):
        return self.call(SaslAuthenticateRequest(auth_bytes=token))

    def log_in(self, user):
        assert self.handshake("PLAIN").error_code == 0
        return self.token(f"\0{user}\0{PASSWORD}".encode())

    def is_served(self):
        try:
            return bool(self.call(MetadataRequest(), 9).brokers)
        except ConnectionClosed:
            return False

    def token_ids(self, owners=None, version=None):
        response = self.call(DescribeDelegationTokenRequest(owners=owners), version)
        return [each.token_id for each in response.tokens]


@pytest.fixture
def connect(node):
    with ExitStack() as stack:

        def connected(user=None):
            client = stack.enter_context(
                Client(node.host, node.ports["SASL_PLAINTEXT"], Connector(guard=None))
            )
            assert user is None or client.log_in(user).error_code == 0
            return client

        yield connected


def test_only_one_api_versions_request_is_served_before_authentication(connect):
    assert not connect().is_served()
    client = connect()
    assert client.exchange(b"\0\x12\0\x63" + bytes(7))[4:6] == b"\0\x23"
    assert client.call(ApiVersionsRequest(), 0).error_code == 0
    with pytest.raises(ConnectionClosed):
        client.call(ApiVersionsRequest(), 0)


def test_an_unsupported_sasl_mechanism_returns_the_enabled_mechanisms(connect):
    client = connect()
    response = client.handshake("GSSAPI")
    assert (response.error_code, set(response.mechanisms)) == (33, set(MECHANISMS))
    assert not client.is_served()


@pytest.mark.parametrize(
    ("mechanism", "token", "message"),
    [
        ("PLAIN", b"\0alice\0x", "Authentication failed: Invalid username or password"),
        ("PLAIN", b"\0nobody\0x", "Authentication failed: Invalid username or password"),
        ("PLAIN", b"\0\0x", "Authentication failed: username not specified"),
        ("PLAIN", b"\0nobody\0", "Authentication failed: password not specified"),
        ("PLAIN", bytes(9), "Invalid SASL/PLAIN response: expected 3 tokens, got 4"),
        (SCRAM, b"n,,n=nobody,r=x", GENERAL + SCRAM),
        (SCRAM, b"y,,n=alice,r=x", GENERAL + SCRAM),
        ("OAUTHBEARER", b"n,,", GENERAL + "OAUTHBEARER"),
    ],
)
def test_failed_authentication_returns_kafkas_message_and_closes_the_connection(
    connect, mechanism, token, message
):
    client = connect()
    client.handshake(mechanism)
    response = client.token(token)
    assert (response.error_code, response.error_message) == (58, message)
    assert not client.is_served()


def test_an_invalid_bearer_token_fails_after_a_second_sasl_round_trip(connect):
    client, status = connect(), '{"status":"invalid_token"}'
    client.handshake("OAUTHBEARER")
    expired = unsecured_token({"sub": "alice", "exp": 1})
    first, second = client.token(f"n,,\1auth=Bearer {expired}\1\1".encode()), client.token(b"\1")
    assert (first.error_code, first.auth_bytes) == (0, status.encode())
    assert (second.error_code, second.error_message) == (58, status)


def test_sasl_tokens_are_sent_as_raw_frames_after_handshake_v0(connect):
    plain, scram, refused = connect(), connect(), connect()
    plain.handshake("PLAIN", 0)
    assert plain.exchange(f"\0alice\0{PASSWORD}".encode()) == b""
    scram.handshake(SCRAM, 0)
    exchange = ScramClient(SCRAM_BY_NAME[SCRAM], "alice", PASSWORD).exchange()
    assert scram.exchange(exchange.send(scram.exchange(next(exchange)))).startswith(b"v=")
    assert scram.handshake(SCRAM).error_code == ErrorCode.ILLEGAL_SASL_STATE
    assert plain.is_served()
    assert scram.is_served()
    refused.handshake("PLAIN", 0)
    with pytest.raises(ConnectionClosed):
        refused.exchange(b"\0alice\0x")


def test_reauthentication_cannot_change_the_user_or_the_mechanism(connect):
    response = connect("alice").log_in("alice")
    assert (response.error_message, response.session_lifetime_ms) == ("", 600_000)
    assert connect("alice").log_in("bob").error_message == (
        "Cannot change principals during re-authentication from User.alice: User.bob"
    )
    client = connect("alice")
    assert client.handshake(SCRAM).error_code == 0
    with pytest.raises(ConnectionClosed):
        client.token(b"n,,n=alice,r=x")


@pytest.mark.parametrize("version", [1, 2, 3])
def test_a_delegation_token_is_created_renewed_and_expired(connect, version):
    admin, owner, stranger, holder = connect("alice"), connect("bob"), connect("carol"), connect()
    renewers = [CreatableRenewers(principal_type="User", principal_name="alice")]
    token = owner.call(
        CreateDelegationTokenRequest(renewers=renewers, max_lifetime_ms=10**8), version
    )
    issued_ms = token.issue_timestamp_ms
    assert (token.error_code, token.principal_name) == (0, "bob")
    assert (token.expiry_timestamp_ms, token.max_timestamp_ms) == (
        issued_ms + 86_400_000,
        issued_ms + 10**8,
    )
    comes_to(lambda: token.token_id in owner.token_ids(version=version), True)
    assert token.token_id not in stranger.token_ids()
    assert token.token_id in admin.token_ids(
        [DescribeDelegationTokenOwner(principal_type="User", principal_name="bob")]
    )
    assert admin.token_ids([]) == []

    password = b64encode(token.hmac).decode()
    exchange = ScramClient(SCRAM_BY_NAME[SCRAM], token.token_id, password, is_token=True).exchange()
    holder.handshake(SCRAM)
    session = holder.token(exchange.send(bytes(holder.token(next(exchange)).auth_bytes)))
    assert 0 < session.session_lifetime_ms <= 86_400_000
    assert holder.call(CreateDelegationTokenRequest()).error_code == 64

    renew = RenewDelegationTokenRequest(hmac=token.hmac, renew_period_ms=10**6)
    expire = ExpireDelegationTokenRequest(hmac=token.hmac, expiry_time_period_ms=2**63 - 1)
    for request in (renew, expire):
        responses = [each.call(request, min(version, 2)) for each in (holder, stranger, admin)]
        assert [each.error_code for each in responses] == [64, 63, 0]
        assert [each.expiry_timestamp_ms for each in responses[:2]] == [-1, 0]
    assert responses[-1].expiry_timestamp_ms == token.max_timestamp_ms
    expire.expiry_time_period_ms = -1
    assert owner.call(expire).expiry_timestamp_ms >= issued_ms
    comes_to(lambda: token.token_id in owner.token_ids(), False)
    assert owner.call(renew).error_code == ErrorCode.DELEGATION_TOKEN_NOT_FOUND


def test_creating_a_token_for_another_owner_requires_authorization(connect):
    request = CreateDelegationTokenRequest(owner_principal_type="User", owner_principal_name="dave")
    assert connect("bob").call(request).error_code == 65
    token = connect("alice").call(request)
    assert (token.error_code, token.principal_name, token.token_requester_principal_name) == (
        0,
        "dave",
        "alice",
    )
    request.renewers = [CreatableRenewers(principal_type="Group", principal_name="g")]
    assert connect("alice").call(request).error_code == ErrorCode.INVALID_PRINCIPAL_TYPE
