"""The connections of a client of a remote registry."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from kbroker.services.registry import decoding
from kbroker.services.registry.decoding import Decoder, Unreachable


class Handler(BaseHTTPRequestHandler):
    """Notes each request's connection. It hangs up after `/last`, and before `/never`."""

    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.server.seen.append(self)
        self.close_connection = self.path in ("/last", "/never")
        if self.path == "/long":  # the rest of it never comes
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n[]")
        elif self.path != "/never":
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n[]")

    def do_PUT(self) -> None:
        self.do_GET()


@pytest.fixture
def served(monkeypatch):
    monkeypatch.setattr(decoding, "IDLE_MAX_S", 600)
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.seen = []
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield Decoder(f"http://127.0.0.1:{server.server_port}"), server.seen
        server.shutdown()
        thread.join()


def test_lookups_share_one_connection(served) -> None:
    decoder, seen = served
    assert [decoder.request("GET", "/subjects") for _ in range(10)] == [(200, [])] * 10
    assert len(set(seen)) == 1


def test_a_lookup_opens_a_new_connection_if_the_registry_has_closed_the_old_one(served) -> None:
    decoder, seen = served
    assert [decoder.request("GET", "/last") for _ in range(3)] == [(200, [])] * 3
    assert len(set(seen)) == 3


def test_a_connection_with_an_unread_response_is_not_used_again(served, monkeypatch) -> None:
    monkeypatch.setattr(decoding, "RESPONSE_BYTES_MAX", 2)
    decoder, seen = served
    assert decoder.request("GET", "/long") == decoder.request("GET", "/subjects") == (200, [])
    assert len(set(seen)) == 2


@pytest.mark.parametrize(("method", "count"), [("GET", 2), ("PUT", 1)])
def test_without_a_response_a_lookup_is_repeated_once_and_a_change_never(
    served, method, count
) -> None:
    decoder, seen = served
    decoder.request("GET", "/subjects")
    with pytest.raises(Unreachable):
        decoder.request(method, "/never")
    assert len(seen) == 1 + count
