"""A listener with SASL accepts valid credentials, and serves nobody else.

These need the login of `kbroker compat`. A wrong password could get that user locked, so it is
tried only for a user that the run has created, or on a disposable broker.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from kbroker.compat import login
from kbroker.compat.access import create_user, delete_users
from kbroker.compat.behaviour.topic_requests import assert_error
from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.compat.raw import ConnectionClosed, RawClient
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from kbroker.wire.messages.sasl_authenticate import SaslAuthenticateRequest
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker
    from kbroker.wire.message import Message


@pytest.fixture
def given() -> login.Login:
    chosen = login.chosen()
    if chosen is None or not chosen.mechanism:
        pytest.skip(login.NEEDS_SASL)
    return chosen


def last_response(broker: Broker, user: login.Login, version: int = 1) -> Any:
    """Try a login with this version of SaslAuthenticate, and return its last response."""
    responses: list[Any] = []
    with RawClient(broker.host, broker.port, login=user.without_sasl()) as raw:

        def send(request: Message, usual_version: int, response: type[Message]) -> Any:
            used = version if isinstance(request, SaslAuthenticateRequest) else usual_version
            responses.append(raw.ask(request, used, response))
            return responses[-1]

        try:
            with raw.logging_in():
                user.authenticate(send)
        except login.LoginFailed:
            if not responses or not responses[-1].error_code:
                raise
            assert not is_served(raw), "the connection is served after its login has failed"
    return responses[-1]


def is_served(raw: RawClient) -> bool:
    try:
        raw.ask(MetadataRequest(topics=[]), 1, MetadataResponse)
    except (ConnectionClosed, TimeoutError):
        return False
    return True


@pytest.mark.parametrize("version", [0, 1, 2])
def test_a_login_succeeds_in_each_version_of_sasl_authenticate(
    given: login.Login, broker: Broker, raw: RawClient, version: int
) -> None:
    if version not in raw.served.get(SaslAuthenticateRequest.API_KEY, ()):
        pytest.skip(f"SaslAuthenticate v{version} is not advertised")
    error_code = last_response(broker, given, version).error_code
    assert_error(error_code, ErrorCode.NONE)


def test_an_unknown_mechanism_is_refused_with_the_list_of_enabled_ones(
    given: login.Login, broker: Broker
) -> None:
    with RawClient(broker.host, broker.port, login=given.without_sasl()) as raw:
        response = raw.ask(SaslHandshakeRequest(mechanism="UNKNOWN"), 1, SaslHandshakeResponse)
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
    may_be_locked = given.user and RawClient.terms and RawClient.terms.guard.is_disposable
    user = given if may_be_locked else create_user(broker.host, broker.port, unique("user"))
    wrong = user.as_user(user.user, unique("password"), user.mechanism)
    assert_error(last_response(broker, wrong).error_code, ErrorCode.SASL_AUTHENTICATION_FAILED)


@pytest.mark.usefixtures("given")
def test_a_new_user_can_log_in_until_it_is_removed(
    broker: Broker, raw: RawClient, unique: Callable[[str], str]
) -> None:
    user = create_user(broker.host, broker.port, unique("user"))
    assert delete_users(raw, lambda name: name == user.user) == [user.user]
    until(
        lambda: last_response(broker, user).error_code,
        "the removed user can still log in",
        timeout_s=raw.capped(TIMEOUT_S),
    )
