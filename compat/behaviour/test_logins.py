"""A listener with SASL accepts valid credentials, and serves nobody else.

These need the login of `kbroker compat`. A wrong password could get that user locked, so it is
tried only for a user that the run has created, or on a disposable broker.
"""

from contextlib import suppress
from typing import TYPE_CHECKING, Any

import pytest

from kbroker.compat import login
from kbroker.compat.access import create_user, delete_users
from kbroker.compat.behaviour.release import require
from kbroker.compat.behaviour.topic_requests import assert_error
from kbroker.compat.kit.waiting import until
from kbroker.compat.marks import Access
from kbroker.compat.raw import ConnectionClosed, RawClient
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from kbroker.wire.messages.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.compat.brokers import Broker
    from kbroker.wire.message import Message


@pytest.fixture
def given() -> login.Login:
    chosen = login.chosen()
    if chosen is None or not chosen.mechanism:
        pytest.skip(login.NEEDS_SASL)
    return chosen


def last_response(broker: Broker, user: login.Login, version: int = 1) -> Any:
    """Try a login on a new connection, and return its last response."""
    with broker.connector.connect(broker.host, broker.port, login=user.without_sasl()) as raw:
        return log_in(raw, user, version)


def log_in(raw: RawClient, user: login.Login, version: int | None = 1) -> Any:
    """Try a login with this version of SaslAuthenticate, and return its last response.

    With None, the tokens follow SaslHandshake v0 in frames of their own.
    """
    responses: list[Any] = []

    def send(request: Message, usual_version: int, response: type[Message]) -> Any:
        if not isinstance(request, SaslAuthenticateRequest):
            responses.append(raw.ask(request, 0 if version is None else usual_version, response))
        elif version is None:
            token = raw.exchange_token(bytes(request.auth_bytes))
            responses.append(SaslAuthenticateResponse(auth_bytes=token))
        else:
            responses.append(raw.ask(request, version, response))
        return responses[-1]

    try:
        with raw.logging_in():
            user.authenticate(send)
    except login.LoginFailed:
        if responses and responses[-1].API_KEY == SaslAuthenticateRequest.API_KEY:
            assert not is_served(raw), "the connection is served after its login has failed"
        if not responses or not responses[-1].error_code:
            raise
    return responses[-1]


def is_served(raw: RawClient) -> bool:
    try:
        raw.ask(MetadataRequest(topics=[]), 1, MetadataResponse)
    except ConnectionClosed, TimeoutError:
        return False
    return True


@pytest.mark.parametrize("version", [0, 1, 2])
def test_a_login_succeeds_in_each_version_of_sasl_authenticate(
    given: login.Login, broker: Broker, raw: RawClient, version: int
) -> None:
    require(raw, SaslAuthenticateRequest, version, last=version)
    error_code = last_response(broker, given, version).error_code
    assert_error(error_code, ErrorCode.NONE)


@pytest.fixture
def stranger(given: login.Login, broker: Broker) -> Iterator[RawClient]:
    """Provide a connection that has not logged in."""
    with broker.connector.connect(broker.host, broker.port, login=given.without_sasl()) as raw:
        yield raw


def test_a_login_succeeds_after_sasl_handshake_v0(given: login.Login, stranger: RawClient) -> None:
    require(stranger, SaslHandshakeRequest, 0, last=0)
    assert_error(log_in(stranger, given, None).error_code, ErrorCode.NONE)
    assert is_served(stranger)


def test_a_connection_can_log_in_again_to_renew_its_session(
    given: login.Login, stranger: RawClient
) -> None:
    """Clients do so before the session expires (KIP-368)."""
    require(stranger, SaslAuthenticateRequest, 1)
    if not log_in(stranger, given).session_lifetime_ms:
        pytest.skip("needs sessions that expire, as with connections.max.reauth.ms")
    assert is_served(stranger)
    assert_error(log_in(stranger, given).error_code, ErrorCode.NONE)
    assert is_served(stranger)


def test_an_unknown_mechanism_is_refused_with_the_list_of_enabled_ones(
    given: login.Login, stranger: RawClient
) -> None:
    response = stranger.ask(SaslHandshakeRequest(mechanism="UNKNOWN"), 1, SaslHandshakeResponse)
    assert_error(response.error_code, ErrorCode.UNSUPPORTED_SASL_MECHANISM)
    assert given.mechanism in response.mechanisms


def test_an_unknown_user_cannot_log_in(
    given: login.Login, broker: Broker, unique: Callable[[str], str]
) -> None:
    if not given.user:
        pytest.skip("needs a login with a password")
    unknown = given.as_user(unique("user"), "wrong", given.mechanism)
    assert_error(last_response(broker, unknown).error_code, ErrorCode.SASL_AUTHENTICATION_FAILED)


def test_a_wrong_password_is_refused(
    given: login.Login, broker: Broker, unique: Callable[[str], str]
) -> None:
    guard = broker.connector.guard
    may_be_locked = given.user and guard and guard.is_disposable
    user = (
        given
        if may_be_locked
        else create_user(broker.connector, broker.host, broker.port, unique("user"))
    )
    wrong = user.as_user(user.user, unique("password"), user.mechanism)
    assert_error(last_response(broker, wrong).error_code, ErrorCode.SASL_AUTHENTICATION_FAILED)


@pytest.mark.parametrize("handshake", [0, 1])
@pytest.mark.marked(Access.KEEPS_OUT)
def test_a_connection_is_not_served_after_a_wrong_scram_proof(
    broker: Broker, stranger: RawClient, unique: Callable[[str], str], handshake: int
) -> None:
    """The broker cannot count on the client to give up."""
    require(stranger, SaslHandshakeRequest, handshake, last=handshake)
    user = create_user(broker.connector, broker.host, broker.port, unique("user"))
    wrong = user.as_user(user.user, unique("password"), user.mechanism)
    with suppress(login.LoginFailed, ConnectionClosed):
        log_in(stranger, wrong, 0 if handshake else None)
    assert not is_served(stranger)


@pytest.mark.usefixtures("given")
def test_a_new_user_can_log_in_until_it_is_removed(
    broker: Broker, raw: RawClient, unique: Callable[[str], str]
) -> None:
    user = create_user(broker.connector, broker.host, broker.port, unique("user"))
    assert delete_users(raw, lambda name: name == user.user) == [user.user]
    until(lambda: last_response(broker, user).error_code, "the removed user can still log in")
