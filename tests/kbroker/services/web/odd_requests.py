"""Sends malformed and unusual requests to the HTTP services of a broker that it starts itself.

`python -m tests.kbroker.services.web.odd_requests SECONDS [SEED]` does so for a longer time.
"""

import random
import socket
import struct
import sys
import time
from contextlib import suppress
from urllib.parse import urlsplit

import hpack

from .serving import SMALL, fetch, started

TOKEN = "token"
SERVE = ("serve", "--port=0", SMALL, "--registry=0", "--control=0", "--console=0", "--metrics=0")
TOKENS = {"KBROKER_CONTROL_TOKEN": TOKEN, "KBROKER_CONSOLE_TOKEN": TOKEN}
# The variable with each service's URL, and paths of that service. A GET of the first one succeeds.
SERVICES = {
    "SCHEMA_REGISTRY_URL": ["/subjects", "/subjects/s/versions", "/schemas/ids/1", "/config"],
    "KBROKER_CONTROL_URL": ["/openapi.json", "/v1/requests", "/v1/records"],
    "KBROKER_CONSOLE_URL": ["/", "/api/topics", "/api/records"],
    "KBROKER_METRICS_URL": ["/health", "/metrics", "/ready"],
}
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS = 0, 1, 3, 4
END_STREAM, END_HEADERS = 1, 4
METHODS = b"GET GET GET POST POST POST PUT DELETE HEAD OPTIONS CONNECT PRI g\xe9t".split()
ODD = [b"", b" ", b"\0", b"a" * 9000, *b"caf\xc3\xa9 \xff % %ff %00 /.. / ?a=\xe9 * [ -1".split()]
BODIES = [b"", b"", b"{}", b'{"schema":"\\"int\\""}', b'{"schema":"\\ud800"}', b"[" * 9000, b"\xff"]
NAMES = b"host origin authorization content-length content-type accept te upgrade :path".split()
WEBSOCKET = [(b"sec-websocket-version", b"13"), (b"sec-websocket-key", b"a" * 22 + b"==")]
EXTRAS = [
    [(b"connection", b"upgrade"), (b"upgrade", b"h2c"), (b"http2-settings", b"AAMAAABk")],
    [(b"connection", b"upgrade"), (b"upgrade", b"h2c"), (b"http2-settings", b"\xff")],
    [(b"connection", b"upgrade"), (b"upgrade", b"websocket"), *WEBSOCKET],
    [(b":protocol", b"websocket"), *WEBSOCKET],
    [(b"transfer-encoding", b"chunked")],
    [(b"expect", b"100-continue")],
]


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def _request(rng, paths):
    path = rng.choice(paths).encode() + (rng.choice(ODD) if rng.random() < 0.3 else b"")
    body = rng.choice(BODIES)
    headers = dict(rng.choice(EXTRAS) if rng.random() < 0.3 else [])
    headers[b"host"] = b"localhost"
    headers[b"authorization"] = f"Bearer {TOKEN}".encode()
    if body:
        headers |= {b"content-length": b"%d" % len(body), b"content-type": b"application/json"}
    if rng.random() < 0.3:
        headers[rng.choice(NAMES)] = rng.choice(ODD)
    return rng.choice(METHODS), path, list(headers.items()), body


def _http1(rng, paths):
    for _ in range(rng.randint(1, 3)):
        method, path, headers, body = _request(rng, paths)
        yield b"%s %s HTTP/%s\r\n" % (method, path, rng.choice([b"1.1"] * 8 + [b"1.0", b"2.0"]))
        yield b"".join(b"%s: %s\r\n" % each for each in headers) + b"\r\n" + body


def _http2(rng, paths):
    encoder = hpack.Encoder()
    setting = struct.pack(">HI", rng.randint(1, 9), rng.choice([0, 1, 1 << 14, 1 << 31]))
    yield PREFACE + frame(SETTINGS, 0, 0, setting if rng.random() < 0.3 else b"")
    for stream in range(1, 2 * rng.randint(1, 4), 2):
        method, path, headers, body = _request(rng, paths)
        pseudo = [(b":method", method), (b":scheme", b"http"), (b":path", path)]
        kept = pseudo[: 1 if rng.random() < 0.05 else 3]
        yield frame(HEADERS, END_HEADERS, stream, encoder.encode(kept + headers))
        yield frame(DATA, END_STREAM * (rng.random() < 0.9), stream, body)
        if rng.random() < 0.1:
            yield frame(RST_STREAM, 0, stream, bytes(4))
        if rng.random() < 0.2:
            payload = rng.randbytes(rng.choice([0, 4, 5, 8]))
            yield frame(rng.randrange(12), rng.randrange(64), rng.randrange(6), payload)


def send_one(rng, url, paths):
    """Send a few requests on one connection, and leave it at a random moment."""
    content = bytearray(b"".join(rng.choice([_http1, _http2])(rng, paths)))
    if rng.random() < 0.2:
        content[rng.randrange(len(content))] = rng.randrange(256)
    if rng.random() < 0.1:
        del content[rng.randrange(len(content)) :]
    with (
        socket.create_connection(("127.0.0.1", urlsplit(url).port)) as connection,
        suppress(ConnectionError, TimeoutError),
    ):
        connection.settimeout(0.02)
        connection.sendall(content)
        for _ in range(rng.randrange(6)):
            connection.recv(1 << 16)


def send_round(rng, variables, pause_s=0.0):
    """Open some connections to each service, and assert that it still responds."""
    for variable, paths in SERVICES.items():
        for _ in range(25):
            send_one(rng, variables[variable], paths)
            time.sleep(pause_s)
        status, text, _ = fetch(variables[variable], paths[0], Authorization=f"Bearer {TOKEN}")
        assert status == 200, (variable, text)


def main(seconds, seed=1):
    rng, rounds = random.Random(seed), 0
    with started(*SERVE, **TOKENS) as variables:
        end_s = time.monotonic() + seconds
        while time.monotonic() < end_s:
            send_round(rng, variables, pause_s=0.02)
            rounds += 1
    print(f"The broker has survived {rounds} rounds.")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
