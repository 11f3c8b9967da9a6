"""TLS contexts for given certificates, and handshakes between them in memory."""

from contextlib import suppress

from OpenSSL import SSL

from kbroker.security.authentication.errors import TlsError
from kbroker.security.authentication.settings import SecuritySettings
from kbroker.security.authentication.tls import contexts
from kbroker.security.authentication.tls.server import TlsServer

from . import certificates as matrix
from .certificates import HOST


def server(chain, trusted=(), version=None, **more):
    texts = matrix.settings(chain, trusted, version) | more
    texts["ssl.client.auth"] = "required" if trusted else "none"
    return TlsServer(SecuritySettings(texts), "SSL").context


def client(chain, trusted, version=None, **more):
    return contexts.client_context(
        SecuritySettings(matrix.settings(chain, trusted, version) | more)
    )


def shake(server_context, client_context, host=HOST, step=1 << 20):
    """Return None, or the error of the side that refuses first. Bytes arrive `step` at a time."""
    ends, done = (client_context.connect(host), server_context.accept()), set()
    try:
        ends[0].shake_hands()
        for sender, receiver in (ends, ends[::-1]) * 3:
            output = sender.take_output()
            for start in range(0, len(output), step):
                receiver.feed(output[start : start + step])
                if receiver not in done and receiver.shake_hands():
                    done.add(receiver)
    except TlsError as error:
        return str(error)
    assert len(done) == 2
    assert [end.read_into(memoryview(bytearray(1))) for end in ends] == [None, None]
    return None


def connected(listener, dialler):
    """Return a listener's session after a handshake with a bare pyOpenSSL connection."""
    accepted = listener.accept()
    dialler.set_connect_state()
    for _ in range(3):
        with suppress(SSL.WantReadError):
            dialler.recv(1)  # also takes the tickets of TLS 1.3
        with suppress(SSL.WantReadError):
            accepted.feed(dialler.bio_read(1 << 16))
        accepted.shake_hands()
        if output := accepted.take_output():
            dialler.bio_write(output)
    return accepted
