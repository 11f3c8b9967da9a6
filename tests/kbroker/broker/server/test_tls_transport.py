"""The encrypted transport of a server, on a socket whose buffers the test controls."""

import random
from contextlib import suppress

import pytest
import trio
from OpenSSL import SSL, crypto
from trio.testing import memory_stream_pair, wait_all_tasks_blocked

from kbroker.broker.server import tls
from kbroker.broker.server.tls import PIECES_MAX, Handshakes, TlsReadiness
from kbroker.client.security import _TlsStream
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.security.authentication.errors import AuthenticationError, TlsError
from kbroker.security.authentication.tls import PIECE_BYTES
from kbroker.security.authentication.tls.session import Context, verify
from kbroker.storage.errors import DiskError
from tests.kbroker.security.authentication.certificates import HOST, ca, direct
from tests.kbroker.security.authentication.sessions import client, server

CONTENT = random.Random(1).randbytes(6 * PIECE_BYTES)


class Socket:
    """A transport with a client's TLS session at its other end. It takes `room` more bytes."""

    local_address, peer_address = ("broker", 1), ("client", 2)

    def __init__(self, peer):
        self.peer, self.incoming, self.room = peer, bytearray(), 1 << 30
        self.is_shaking, self.has_ended, self.is_closed, self.reads = True, False, False, 0

    def receive_nowait(self, buffer):
        self.reads += 1
        if not self.incoming and not self.has_ended:
            raise BlockingIOError
        count = min(len(buffer), len(self.incoming))
        buffer[:count], self.incoming = self.incoming[:count], self.incoming[count:]
        return count

    def send_nowait(self, data, more):
        if not (count := min(len(data), self.room)):
            raise BlockingIOError
        self.room -= count
        self.peer.feed(bytes(data[:count]))
        return count

    async def wait_readable(self):
        await trio.lowlevel.checkpoint()
        if self.is_shaking:
            self.is_shaking = not self.peer.shake_hands()
            self.incoming += self.peer.take_output()
        if not self.incoming and not self.has_ended:
            await trio.sleep_forever()

    async def wait_writable(self):
        self.room += 100

    def close(self):
        self.is_closed = True

    def write(self, plaintext):
        self.peer.write(plaintext)
        self.incoming += self.peer.take_output()

    def read(self):
        found, buffer = b"", memoryview(bytearray(PIECE_BYTES))
        while count := self.peer.read_into(buffer):
            found += buffer[:count]
        return found


async def accepted(room=1 << 30):
    case = direct()
    socket = Socket(client(case.chain, case.trusted).connect(HOST))
    socket.room = room
    with trio.fail_after(TIMEOUT_S):
        transport, found = await Handshakes().accept(socket, server(case.chain, case.trusted))
    assert found == case.chain[0].certificate
    return socket, transport


def receive(transport, size):
    buffer = memoryview(bytearray(size))
    return bytes(buffer[: transport.receive_nowait(buffer)])


class File(bytes):
    def read_at(self, position, size):
        return self[position : position + size]


async def test_a_handshake_waits_for_a_full_socket(autojump_clock):
    socket, transport = await accepted(room=0)
    socket.write(b"a")
    assert receive(transport, 9) == b"a"


async def test_input_that_tls_holds_is_reported_until_it_is_taken():
    socket, transport = await accepted()
    assert transport.has_buffered
    socket.write(b"abc")
    assert (receive(transport, 2), transport.has_buffered) == (b"ab", True)
    socket.reads = 0
    assert (receive(transport, 2), transport.has_buffered) == (b"c", False)
    assert socket.reads <= 1
    with pytest.raises(BlockingIOError):
        receive(transport, 2)


async def test_a_receive_reads_the_socket_again_only_if_it_was_full_and_a_few_times():
    socket, transport = await accepted()
    socket.write(CONTENT)
    socket.reads = 0
    first = receive(transport, len(CONTENT))
    assert socket.reads == PIECES_MAX
    assert first + receive(transport, len(CONTENT)) == CONTENT
    assert socket.reads == len(CONTENT) // PIECE_BYTES + 1


@pytest.mark.parametrize("ending", ["close_notify", "end of stream", "reset"])
async def test_the_end_is_reported_after_the_last_byte_and_looking_for_it_loses_none(ending):
    def reset(_):
        raise ConnectionResetError

    socket, transport = await accepted()
    assert not transport.is_at_end()
    socket.write(b"abc")
    assert [transport.is_at_end(), transport.is_at_end()] == [False, False]
    if ending == "close_notify":
        socket.peer.close()
        socket.incoming += socket.peer.take_output()
    elif ending == "reset":
        socket.receive_nowait = reset
    else:
        socket.has_ended = True
    assert receive(transport, 9) == b"abc"
    assert receive(transport, 9) == b""
    assert transport.is_at_end()
    transport.send_nowait(b"response", False)
    assert socket.read() == b"response"


async def test_a_damaged_record_ends_the_connection():
    socket, transport = await accepted()
    socket.incoming += b"\x17\3\3\0\x20" + bytes(32)
    assert transport.is_at_end()


def renegotiating(method, case):
    """Return a TLS 1.2 context that may renegotiate, unlike ours."""
    context, own, root = SSL.Context(method), case.chain[0], case.trusted[0].certificate
    context.get_cert_store().add_cert(crypto.X509.from_cryptography(root))
    context.set_verify(SSL.VERIFY_PEER, verify)
    context.set_max_proto_version(SSL.TLS1_2_VERSION)
    context.use_certificate(own.certificate)
    context.use_privatekey(own.key)
    return Context(openssl=context, trusted=frozenset([root]), chains=[])


async def asked_to_renegotiate():
    case = direct()
    socket = Socket(renegotiating(SSL.TLS_CLIENT_METHOD, case).connect(HOST))
    transport, _ = await Handshakes().accept(socket, server(case.chain))
    assert socket.peer.shake_hands()
    connection = socket.peer._connection
    assert connection.renegotiate()
    with pytest.raises(SSL.WantReadError):
        connection.do_handshake()
    socket.incoming += socket.peer.take_output()
    return socket, transport


async def test_a_request_to_renegotiate_gets_its_alert_at_once():
    socket, transport = await asked_to_renegotiate()
    with pytest.raises(BlockingIOError):
        receive(transport, 1)
    with pytest.raises(TlsError, match="no renegotiation"):
        socket.read()


async def test_an_alert_that_meets_a_response_follows_it():
    socket, transport = await asked_to_renegotiate()
    socket.peer.feed = (wire := bytearray()).extend
    socket.room = 10
    with pytest.raises(BlockingIOError):
        transport.send_nowait(b"response", False)
    socket.room = 1000
    assert not transport.is_at_end()
    assert len(wire) == 10
    assert transport.send_nowait(b"response", False) == len(b"response")
    application_data, alert = 23, 21
    assert (wire[0], wire[5 + int.from_bytes(wire[3:5])]) == (application_data, alert)


async def test_replies_of_tls_that_the_socket_refuses_precede_the_next_response_and_are_bounded():
    socket, transport = await accepted()
    socket.room = 0
    take_output, transport._tls.take_output = transport._tls.take_output, lambda: bytes(1024)
    for _ in range(PIECE_BYTES // 1024):
        with pytest.raises(BlockingIOError):
            receive(transport, 1)
    with pytest.raises(ConnectionAbortedError):
        receive(transport, 1)
    transport._tls.take_output = take_output
    room = socket.room = 1 << 30
    for _ in range(2):
        transport.send_nowait(b"a", False)
    assert PIECE_BYTES + 1024 < room - socket.room < PIECE_BYTES + 2048


async def test_a_client_whose_server_asks_to_renegotiate_sends_its_alert_before_it_waits(nursery):
    near, far = memory_stream_pair()
    case = direct()
    session = renegotiating(SSL.TLS_SERVER_METHOD, case).accept()
    dialler = client([], case.trusted).connect(HOST)
    nursery.start_soon(_TlsStream(near, dialler, AssertionError).receive_some)
    while not session.shake_hands():
        await far.send_all(session.take_output())
        session.feed(bytes(await far.receive_some()))
    await far.send_all(session.take_output())
    await wait_all_tasks_blocked()
    connection = session._connection
    assert connection.renegotiate()
    connection.do_handshake()
    await far.send_all(session.take_output())
    await wait_all_tasks_blocked()
    assert dialler.take_output() == b""
    session.feed(bytes(await far.receive_some()))
    with pytest.raises(TlsError, match="no renegotiation"):
        session.read_into(memoryview(bytearray(1)))


async def test_a_send_takes_a_few_pieces_at_most():
    socket, transport = await accepted()
    assert transport.send_nowait(CONTENT, False) == PIECES_MAX * PIECE_BYTES
    assert socket.read() == CONTENT[: PIECES_MAX * PIECE_BYTES]


@pytest.mark.parametrize("room", [20_000, 150_000])
@pytest.mark.parametrize("is_file", [False, True])
async def test_bytes_count_as_sent_once_the_client_can_read_them(room, is_file):
    socket, transport = await accepted()
    file, sent, read = File(b"head" + CONTENT + b"tail"), 0, b""
    for _ in range(len(CONTENT) // room + 2):
        socket.room = room
        with suppress(BlockingIOError):
            if is_file:
                count = transport.send_file_nowait(file, 4 + sent, len(CONTENT) - sent)
            else:
                count = transport.send_nowait(CONTENT[sent:], False)
            assert count or sent == len(CONTENT)
            sent += count
        read += socket.read()
        assert len(read) - PIECE_BYTES < sent <= len(read)
    assert (sent, read) == (len(CONTENT), CONTENT)


async def test_a_file_that_is_short_or_unreadable_is_reported_as_by_sendfile():
    class Unreadable:
        def read_at(self, position, size):
            raise DiskError("log", "unreadable")

    _, transport = await accepted()
    assert transport.send_file_nowait(File(b"abc"), 1, 9) == 2
    with pytest.raises(OSError, match="unreadable"):
        transport.send_file_nowait(Unreadable(), 0, 1)


async def test_closing_notifies_the_client():
    socket, transport = await accepted()
    assert not transport.send_alert()
    transport.close()
    assert socket.is_closed
    assert socket.peer.read_into(memoryview(bytearray(1))) == 0


async def test_no_alert_is_sent_in_the_middle_of_a_record():
    socket, transport = await accepted()
    socket.room = 10
    with pytest.raises(BlockingIOError):
        transport.send_nowait(b"response", False)
    socket.room = 100
    transport.close()
    assert (socket.room, socket.is_closed) == (100, True)


@pytest.mark.parametrize("room", [1 << 30, 0])
async def test_the_input_of_a_refused_client_is_discarded_while_it_reads_the_alert(
    autojump_clock, room
):
    case = direct()
    socket = Socket(client(case.chain, case.trusted).connect(HOST))

    async def wait_readable():
        was_shaking = socket.is_shaking
        await Socket.wait_readable(socket)
        if was_shaking and not socket.is_shaking:
            socket.write(CONTENT)
            socket.room = room

    socket.wait_readable = wait_readable
    with pytest.raises(AuthenticationError, match="its CA is unknown"):
        await Handshakes().accept(socket, server(case.chain, [ca("Other")]))
    assert trio.current_time() == (tls.LINGER_S if room else 0)
    assert bool(socket.incoming) == (not room)
    if room:
        with pytest.raises(TlsError, match="alert"):
            socket.read()


async def test_a_silent_client_gets_no_session_and_times_out(autojump_clock):
    socket = Socket(None)
    socket.is_shaking = False
    with pytest.raises(AuthenticationError, match="took over 120 s"):
        await Handshakes().accept(socket, None)


async def test_input_that_tls_holds_is_read_by_one_task_until_the_reader_is_removed(nursery):
    class Sockets(dict):
        add, remove = dict.__setitem__, dict.pop

    class Reader:
        def read(self, now_s):
            request = receive(transport, 1)
            transport.has_buffered = request != b"."
            tasks.append(len(nursery.child_tasks))
            return lambda: served.extend(request)

    socket, transport = await accepted()
    served, tasks, polled = bytearray(), [], Sockets()
    readiness = TlsReadiness(transport, polled, nursery)
    socket.write(b"ab.cde.fg.")
    readiness.add(transport, Reader())
    await wait_all_tasks_blocked()
    assert served == b"ab."
    transport.has_buffered = True
    for _ in range(2):
        polled[transport].read(0)()
    await wait_all_tasks_blocked()
    assert (served, max(tasks)) == (b"ab.cde.", 1)
    transport.has_buffered = True
    readiness.read(0)()
    readiness.remove(transport)
    await wait_all_tasks_blocked()
    assert (served, polled, nursery.child_tasks) == (b"ab.cde.f", {}, frozenset())
