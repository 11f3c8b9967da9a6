"""One side of a TLS connection, on pyOpenSSL and without I/O.

pyOpenSSL has its own OpenSSL, so neither the verdict on a peer nor the suites depend on how Python
was built.
"""

import io
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import trio
from OpenSSL import SSL, crypto

from kbroker.security.authentication.errors import TlsError

from . import PIECE_BYTES, RECORD_BYTES, hosts
from .trust import Untrusted, Verification

if TYPE_CHECKING:
    import socket

    from _typeshed import WriteableBuffer
    from cryptography import x509

_CIPHERTEXT_BYTES: Final = PIECE_BYTES + 4096  # a piece, with the overhead of its records
_CLEARER: Final = {
    "wrong version number": "the other side does not use TLS",
    "no suitable signature algorithm": "no suitable signature algorithm; use an RSA or EC "
    "certificate that is signed with SHA-256",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Context:
    """The settings that the sessions of a listener or a client share."""

    openssl: SSL.Context
    trusted: frozenset[x509.Certificate]
    chains: list[list[x509.Certificate]]  # of its own keys
    check_hostname: bool = False

    def accept(self) -> Session:
        """Return a session for a client that has connected."""
        connection = SSL.Connection(self.openssl)
        connection.set_accept_state()
        return Session(connection, Verification(self.trusted))

    def connect(self, host: str) -> Session:
        """Return a session with the server at `host`."""
        connection = SSL.Connection(self.openssl)
        connection.set_connect_state()
        if host and not hosts.address_of(host):
            connection.set_tlsext_host_name(host.encode("idna"))
        expected = (host or "localhost") if self.check_hostname else None
        return Session(connection, Verification(self.trusted, is_server=True, host=expected))


class Session:
    """Its methods raise TlsError if TLS fails, and ConnectionResetError if the peer has left."""

    def __init__(self, connection: SSL.Connection, verification: Verification) -> None:
        self._connection = connection
        self._verification = verification
        self.peer_certificate: x509.Certificate | None = None  # once it is verified
        connection.set_app_data(verification)

    def feed(self, ciphertext: bytes | memoryview) -> None:
        """Take bytes from the peer. No bytes mean the end of its stream."""
        if ciphertext:
            self._connection.bio_write(ciphertext)
        else:
            self._connection.bio_shutdown()

    def take_output(self) -> bytes:
        """Return the ciphertext that is to be sent to the peer."""
        output = b""
        with suppress(SSL.WantReadError):
            while not len(output) % _CIPHERTEXT_BYTES:
                output += self._connection.bio_read(_CIPHERTEXT_BYTES)
        return output

    @trio.lowlevel.enable_ki_protection  # Ctrl-C inside the callback would be lost
    def shake_hands(self) -> bool:
        """Continue the handshake. Return True if it is done, and False if it needs input."""
        connection = self._connection
        try:
            connection.do_handshake()
            if leaf := connection.get_peer_certificate(as_cryptography=True):
                sent = connection.get_peer_cert_chain(as_cryptography=True) or []
                self._verification.finish(sent, connection.get_cipher_name() or "")
                self.peer_certificate = leaf
        except SSL.WantReadError:
            return False
        except Exception as error:
            raise _translated(self._verification.refusal or error) from error
        finally:
            # A waived complaint stays in the thread's error queue, where OpenSSL 3 would take it
            # for the failure of a later call. pyOpenSSL empties the queue only when it raises.
            with suppress(crypto.Error):
                crypto.load_certificate(crypto.FILETYPE_ASN1, b"\0")
        return True

    def read_into(self, buffer: memoryview) -> int | None:
        """Decrypt up to one record. Return its size, 0 at the end, or None if input is needed."""
        try:
            return self._connection.recv_into(buffer, RECORD_BYTES)
        except SSL.WantReadError:
            return None
        except SSL.ZeroReturnError:
            return 0
        except SSL.Error as error:
            raise _translated(error) from error

    def write(self, plaintext: bytes | memoryview) -> int:
        try:
            return self._connection.send(plaintext)
        except SSL.Error as error:
            raise _translated(error) from error

    def close(self) -> None:
        with suppress(SSL.Error):  # the session has failed, or never began
            self._connection.shutdown()


class TlsSocket(io.RawIOBase):
    """A session on a blocking socket, with the methods of a socket that `http.client` needs."""

    def __init__(self, plain: socket.socket, session: Session) -> None:
        """Do the handshake. Raises OSError if that fails. The caller still has to close `plain`."""
        self._plain, self._session = plain, session
        try:
            while not session.shake_hands():
                self._exchange()
        finally:
            with suppress(OSError):  # the next read reports it
                plain.sendall(session.take_output())  # the last message, or an alert

    def sendall(self, plaintext: bytes) -> None:
        rest = memoryview(plaintext)
        while rest:
            rest = rest[self._session.write(rest[:PIECE_BYTES]) :]
            self._plain.sendall(self._session.take_output())

    def readinto(self, buffer: WriteableBuffer) -> int:
        while (count := self._session.read_into(memoryview(buffer))) is None:
            self._exchange()
        return count

    def readable(self) -> bool:
        return True

    def makefile(self, _mode: str) -> io.BufferedReader:
        """Return a reader that stays open when this object is closed, as that of a socket does."""
        return io.BufferedReader(TlsSocket(self._plain, self._session))

    def _exchange(self) -> None:
        if output := self._session.take_output():
            self._plain.sendall(output)
        self._session.feed(self._plain.recv(PIECE_BYTES))


def verify(connection: SSL.Connection, found: crypto.X509, code: int, depth: int, ok: int) -> bool:
    """Be OpenSSL's verify callback. If an exception gets past this, pyOpenSSL refuses the peer."""
    verification: Verification = connection.get_app_data()
    try:
        certificate = found.to_cryptography()
        if ok:
            verification.confirm(certificate, depth, connection.get_protocol_version_name())
        else:
            verification.waive(certificate, code, depth)
    except Exception as error:
        verification.refusal = error
        return False
    return True


def describe(error: SSL.Error) -> str:
    """Return OpenSSL's reason in words."""
    reasons = [each[-1] for each in error.args[0]] if isinstance(error.args[0], list) else []
    return _CLEARER.get(reasons[0], reasons[0]) if reasons else repr(error)


def _translated(error: Exception) -> OSError:
    if isinstance(error, SSL.ZeroReturnError | SSL.SysCallError):
        return ConnectionResetError("the other side closed the connection")
    if isinstance(error, SSL.Error):
        return TlsError(describe(error))
    cause = error if isinstance(error, Untrusted) else f"it cannot be checked: {error!r}"
    return TlsError(f"the certificate is not trusted: {cause}")
