"""The outcome that a Peer records for a connection that was reset, or whose response is bad."""

import select
import socket
import struct
import threading
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.compare import CLOSED, GARBLED
from kbroker.compat.differential.peer import API_VERSIONS_V0, Peer
from kbroker.compat.raw import Connector
from kbroker.wire.messages.api_versions import ApiVersionsRequest

if TYPE_CHECKING:
    from collections.abc import Callable


ANSWER = struct.pack(">ii", 4, 1)
CONNECTION = "main"


def reset_after_one_answer(listener: socket.socket) -> None:
    """Respond once and reset the connection, as a kernel does when unread data is left."""
    served, _ = listener.accept()
    served.recv(1 << 16)
    served.sendall(ANSWER)
    served.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    served.close()


@pytest.mark.parametrize(
    "send",
    [
        lambda peer: peer.outcome("second", API_VERSIONS_V0, CONNECTION),
        lambda peer: peer.probe("second", ApiVersionsRequest(), 0, connection=CONNECTION),
    ],
    ids=["bytes", "a request"],
)
def test_a_connection_reset_before_the_request_is_recorded_as_closed(
    send: Callable[[Peer], object],
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=reset_after_one_answer, args=(listener,), daemon=True).start()
        peer = Peer(
            "127.0.0.1",
            listener.getsockname()[1],
            {18: range(5)},
            "@",
            0,
            connector=Connector(None),
        )
        peer.outcome("first", API_VERSIONS_V0, CONNECTION)
        poller = select.poll()
        poller.register(peer._clients[CONNECTION]._socket, 0)
        assert poller.poll(60_000)  # this end knows of the reset
        send(peer)
        peer.close()
    assert [entry.answer for entry in peer.transcript] == ["answered", CLOSED]


def versions_response(correlation_id: int, extra: bytes = b"") -> bytes:
    return struct.pack(">iihi", 10 + len(extra), correlation_id, 0, 0) + extra


@pytest.mark.parametrize(
    ("responses", "outcomes"),
    [
        (versions_response(1, b"!") + versions_response(2), [GARBLED, "NONE"]),
        (versions_response(2) + versions_response(1), [GARBLED, GARBLED]),
        (b"", [CLOSED, CLOSED]),
    ],
    ids=["unreadable", "out of order", "closed"],
)
def test_a_request_pipelined_behind_a_bad_response_is_not_recorded_as_silence(
    responses: bytes, outcomes: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kbroker.compat.differential.peer.TIMEOUT_S", 2)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        peer = Peer(
            "127.0.0.1",
            listener.getsockname()[1],
            {18: range(5)},
            "@",
            0,
            connector=Connector(None),
        )
        sent = [peer.send(step, ApiVersionsRequest(), 0) for step in "ab"]
        with listener.accept()[0] as served:
            served.sendall(responses)
            served.shutdown(socket.SHUT_WR)
            for pending in sent:
                pending.outcome()
        peer.close()
    answers = [entry.answer for entry in peer.transcript]
    found = [a.partition(":")[0] if isinstance(a, str) else a["error_code"] for a in answers]
    assert found == outcomes
