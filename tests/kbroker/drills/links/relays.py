"""A relay on loopback, in front of a server of the test's own."""

from contextlib import asynccontextmanager, suppress
from functools import partial

import pytest
import trio
import trio.testing

from kbroker.drills.events.log import EventLog
from kbroker.drills.links.relay import Relay, open_relay
from kbroker.drills.run.services.interceptor import Interceptor
from tests.kbroker.drills.samples import DB

HOST = "127.0.0.1"
HANG_S = 30  # only a failing test waits for it


def ids_in(chunk):
    return [int(each) for each in chunk.split() if each.isdigit()]


class NoPort:
    """Stands in for the socket of a relay."""

    number = 0

    def listen(self, serve):
        pass

    def refuse(self):
        pass

    ignore = refuse


def unopened_relay():
    return Relay((HOST, 5432), NoPort(), None, None)


class Context:
    def __init__(self):
        self.interceptor, self.relay, self.received = Interceptor(EventLog()), None, []
        self.has_disconnected = trio.Event()

    async def echo(self, stream):
        async for chunk in stream:
            self.received.append(bytes(chunk))
            await stream.send_all(chunk)

    async def connect(self):
        return await trio.open_tcp_stream(*self.relay.address)

    async def fail(self, stream, call_fault, text=b"hit"):
        with self.interceptor.trap(lambda _: True) as trap:
            await stream.send_all(text)
            await trap.sprung.wait()
            trap.call.release(call_fault)


@asynccontextmanager
async def relayed(handle=Context.echo):
    """Yield a context, and a connection through its relay."""
    context = Context()

    async def serve(stream):
        with suppress(trio.BrokenResourceError):
            await handle(context, stream)
        context.has_disconnected.set()

    with trio.fail_after(HANG_S):
        async with trio.open_nursery() as nursery:
            (listener,) = await nursery.start(partial(trio.serve_tcp, serve, 0, host=HOST))
            on_call = partial(context.interceptor.on_link, DB)
            async with open_relay(listener.socket.getsockname(), on_call, ids_in) as context.relay:
                context.interceptor.relays[DB] = context.relay
                async with await context.connect() as stream:
                    yield context, stream
            nursery.cancel_scope.cancel()


async def ask(stream, text):
    await stream.send_all(text)
    return await stream.receive_some()


async def read_all(stream):
    return b"".join([chunk async for chunk in stream])


async def assert_is_reset(stream):
    with pytest.raises(trio.BrokenResourceError):
        await stream.receive_some()


async def assert_new_connection_is_reset(relay):
    with trio.socket.socket() as client:

        async def receive():
            await client.connect(relay.address)  # the reset can come before this returns
            await client.recv(1)

        with pytest.raises(ConnectionResetError):
            await receive()
