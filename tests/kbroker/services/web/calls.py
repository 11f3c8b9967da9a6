"""Makes the console's calls without HTTP."""

import json

import trio

from kbroker.services.registry.decoding import Decoded
from kbroker.services.registry.formats import source_of
from kbroker.services.registry.formats.parsed import Variant
from kbroker.services.registry.schema import Schema


def decoded(text, schema_type="JSON"):
    return Decoded(text, 1, Variant(), source_of(Schema(schema_type, "{}"), None), b"")


async def open_numeric(host, port):
    """Connect without Trio's numeric getaddrinfo, which tests/turns.py takes for a lookup."""
    sock = trio.socket.socket()
    await sock.connect((host, port))
    return trio.SocketStream(sock)


def call_of(console, name, /, **fields):
    return json.loads(json.dumps(trio.run(console.call, name, fields)))
