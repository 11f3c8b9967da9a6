"""Makes the console's calls without HTTP."""

import json

import trio


async def open_numeric(host, port):
    """Connect without Trio's numeric getaddrinfo, which tests/turns.py takes for a lookup."""
    sock = trio.socket.socket()
    await sock.connect((host, port))
    return trio.SocketStream(sock)


def call_of(console, name, /, **fields):
    return json.loads(json.dumps(trio.run(console.call, name, fields)))
