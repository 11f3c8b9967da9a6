"""Every API in each state of a SASL login, at a broker and at a controller."""

from contextlib import closing
from typing import TYPE_CHECKING

from kbroker.compat import login
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.boundaries import whole
from kbroker.compat.differential.secured import (
    BROKER_LOGIN,
    CONTROLLER_LOGIN,
    USERS,
    User,
    is_foreign,
)
from kbroker.compat.marks import Access
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer
    from kbroker.wire.message import Message

# On other brokers, behaviour/test_logins.py tests these.
OF_A_LOGIN = (ApiKey.API_VERSIONS, ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE)


@scenario(SaslHandshakeRequest, marks=[Access.NO_LOGIN])
def at_a_broker(peer: Peer) -> None:
    _send_in_each_state(peer, BROKER_LOGIN)


@scenario(SaslHandshakeRequest, marks=[Access.LEFT_OUT])
def at_a_controller(peer: Peer) -> None:
    _send_in_each_state(peer, CONTROLLER_LOGIN)


def _states() -> dict[str, list[tuple[Message, int]]]:
    """Return the requests that lead to each state, with their versions."""
    admin = login.chosen()
    handshake = SaslHandshakeRequest(mechanism=admin.mechanism if admin else "PLAIN")
    return {
        "at first": [],
        "after ApiVersions": [(ApiVersionsRequest(), 0)],
        "after SaslHandshake v0": [(handshake, 0)],
        "after SaslHandshake v1": [(handshake, 1)],
    }


def _newest_versions(peer: Peer, listener: str) -> dict[int, int]:
    if is_foreign():
        return {key: versions[-1] for key, versions in peer.versions.items()}
    with closing(User.of(peer, USERS[0], listener)) as user:
        listed = user.quietly(ApiVersionsRequest(), 0, ApiVersionsResponse).api_keys
    # Kafka 3.9 also lists ControlledShutdown, for which it has no handler.
    return {api.api_key: api.max_version for api in listed if api.api_key in API_TABLE}


def _send_in_each_state(peer: Peer, listener: str) -> None:
    served = _newest_versions(peer, listener)
    peer.note("APIs", {API_TABLE[key].name: served[key] for key in sorted(served)})
    peer.mark(Access.LEFT_OUT)
    for state, before in _states().items():
        with closing(User.of(peer, "", listener)) as stranger:
            # Each refusal is delayed, so all requests are sent before the first response is read.
            pending = []
            for key in sorted(served):
                name = API_TABLE[key].name
                if key == ApiKey.API_VERSIONS and not before:
                    continue  # it is served, and compared in other scenarios
                kept = len(peer.transcript)
                for request, version in before:
                    stranger.probe("", request, version, connection=name)
                del peer.transcript[kept:]
                request = whole(peer, key, served[key])
                pending.append(
                    stranger.send(f"{name} {state}", request, served[key], connection=name)
                )
            for each in pending:
                each.outcome()
                if each.api_key in OF_A_LOGIN:
                    peer.mark(Access.LEFT_OUT)
