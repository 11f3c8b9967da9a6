"""Makes the OpenSSL calls that Python's `ssl` lacks, on the library that `ssl` itself uses.

Only OpenSSL's public functions are called, and no structure of Python or OpenSSL is read. The
security level is never lowered, so it goes on ruling suites, groups and handshake signatures.
Where Python has OpenSSL linked in statically, or older than 3.0, `Context.is_extended` is false.
"""

from __future__ import annotations

import _ssl
import ctypes
import logging
import ssl
from contextvars import ContextVar
from ctypes import CFUNCTYPE, POINTER, c_char_p, c_int, c_long, c_size_t, c_uint, c_void_p
from functools import cache
from typing import TYPE_CHECKING, Final, Self

import trio

from .trust import Reason, Untrusted

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

_EX_INDEX_SSL_CTX: Final = 1
_OWN_CERTIFICATE_CHECKS: Final = (0x60010, 0x60011, 0x60012)  # SSL_SECOP_EE_KEY, CA_KEY and CA_MD
_REAL_AUTHORITIES: Final = (1, 3)  # results of X509_check_ca: CA:TRUE, and a version 1 root
_OnCreation: Final = CFUNCTYPE(None, c_void_p, c_void_p, c_void_p, c_int, c_long, c_void_p)
_Verify: Final = CFUNCTYPE(c_int, c_void_p, c_void_p)
_Security: Final = CFUNCTYPE(c_int, c_void_p, c_void_p, c_int, c_int, c_int, c_void_p, c_void_p)
# The result type, then the argument types.
_FUNCTIONS: Final[dict[str, tuple[type | None, ...]]] = {
    "CRYPTO_free": (None, c_void_p, c_char_p, c_int),
    "CRYPTO_free_ex_index": (c_int, c_int, c_int),
    "CRYPTO_get_ex_new_index": (c_int, c_int, c_long, c_void_p, _OnCreation, c_void_p, c_void_p),
    "OPENSSL_sk_num": (c_int, c_void_p),
    "OPENSSL_sk_value": (c_void_p, c_void_p, c_int),
    "SSL_CTX_add_client_CA": (c_int, c_void_p, c_void_p),
    "SSL_CTX_get_security_callback": (_Security, c_void_p),
    "SSL_CTX_set_cert_verify_callback": (None, c_void_p, _Verify, c_void_p),
    "SSL_CTX_set_security_callback": (None, c_void_p, _Security),
    "SSL_get_ex_data_X509_STORE_CTX_idx": (c_int,),
    "SSL_version": (c_int, c_void_p),
    "X509_STORE_CTX_get0_cert": (c_void_p, c_void_p),
    "X509_STORE_CTX_get0_chain": (c_void_p, c_void_p),
    "X509_STORE_CTX_get0_param": (c_void_p, c_void_p),
    "X509_STORE_CTX_get0_untrusted": (c_void_p, c_void_p),
    "X509_STORE_CTX_get_ex_data": (c_void_p, c_void_p, c_int),
    "X509_STORE_CTX_set_error": (None, c_void_p, c_int),
    "X509_VERIFY_PARAM_get0_host": (c_char_p, c_void_p, c_int),
    "X509_VERIFY_PARAM_get1_ip_asc": (c_void_p, c_void_p),
    "X509_check_ca": (c_int, c_void_p),
    "X509_check_host": (c_int, c_void_p, c_char_p, c_size_t, c_uint, c_void_p),
    "X509_check_ip_asc": (c_int, c_void_p, c_void_p, c_uint),
    "X509_free": (None, c_void_p),
    "X509_verify_cert": (c_int, c_void_p),
    "ERR_clear_error": (None,),
    "d2i_X509": (c_void_p, c_void_p, POINTER(c_char_p), c_long),
    "i2d_X509": (c_int, c_void_p, POINTER(c_void_p)),
}

log = logging.getLogger("kbroker.authentication")
_created: Final[ContextVar[list[int]]] = ContextVar("created")  # each thread has its own


class Context(ssl.SSLContext):
    """An `ssl` context with more methods, which may be called only if `is_extended`."""

    _pointer: int | None
    _callbacks: list[object]  # OpenSSL does not keep them alive; connections keep the context

    def __new__(cls, protocol: int) -> Self:
        pointers: list[int] = []  # twice the same if another thread has an index too
        _created.set(pointers)
        library = _library()
        if library is None:
            self = super().__new__(cls, protocol)
        else:
            # OpenSSL tells the owner of an "ex data" index the address of each new context.
            hook = _creation_hook()
            index = library.CRYPTO_get_ex_new_index(_EX_INDEX_SSL_CTX, 0, None, hook, None, None)
            try:
                self = super().__new__(cls, protocol)
            finally:
                library.CRYPTO_free_ex_index(_EX_INDEX_SSL_CTX, index)
        self._pointer = pointers[0] if len(set(pointers)) == 1 else None
        self._callbacks = []
        return self

    @property
    def is_extended(self) -> bool:
        return self._pointer is not None

    def name_authorities(self, certificates: Iterable[bytes]) -> None:
        """Name the subjects of these certificates, in DER, when asking a client for its own."""
        library = self._native()
        for each in certificates:
            parsed = library.d2i_X509(None, c_char_p(each), len(each))
            is_added = parsed and library.SSL_CTX_add_client_CA(self._pointer, parsed)
            library.X509_free(parsed)
            if not is_added:
                raise ssl.SSLError("OpenSSL cannot read a trusted certificate")

    def allow_weak_own_certificates(self) -> None:
        """Exempt the certificates that this side sends, and nothing else, from the level."""
        library = self._native()
        default = library.SSL_CTX_get_security_callback(self._pointer)

        @trio.lowlevel.enable_ki_protection
        def allows(connection: int, context: int, operation: int, *rest: int) -> int:
            is_own = operation in _OWN_CERTIFICATE_CHECKS
            return 1 if is_own else int(default(connection, context, operation, *rest))

        self._callbacks.append(_Security(allows))
        library.SSL_CTX_set_security_callback(self._pointer, self._callbacks[-1])

    def verify_with(self, check: Callable[[list[bytes], int], bool]) -> None:
        """Have `check` judge each peer's chain, in DER, given the version of TLS.

        It raises Untrusted to refuse, returns True to accept, or returns False to leave the verdict
        to OpenSSL. The host name is verified in each case.
        """
        library = self._native()

        # An exception must not leave a callback, because ctypes would return an arbitrary value.
        @trio.lowlevel.enable_ki_protection
        def verify(store: int, _: int) -> int:
            try:
                index = library.SSL_get_ex_data_X509_STORE_CTX_idx()
                version = library.SSL_version(library.X509_STORE_CTX_get_ex_data(store, index))
                if check(_peer_chain(library, store), version):
                    _check_host(library, store)
                elif library.X509_verify_cert(store) == 1:
                    _check_issuers(library, store)
                else:
                    return 0
            except Untrusted as error:
                library.X509_STORE_CTX_set_error(store, error.reason)
                return 0
            except BaseException:
                library.X509_STORE_CTX_set_error(store, Reason.UNSPECIFIED)
                log.exception("A certificate is refused because its verification failed.")
                return 0
            return 1

        self._callbacks.append(_Verify(verify))
        library.SSL_CTX_set_cert_verify_callback(self._pointer, self._callbacks[-1], None)

    def _native(self) -> ctypes.CDLL:
        library = _library()
        assert library is not None
        assert self._pointer is not None
        return library


@cache
def _library() -> ctypes.CDLL | None:
    try:
        # A lookup in the extension module also searches the libraries that it is linked with.
        library = ctypes.CDLL(_ssl.__file__)
        for name, (result, *arguments) in _FUNCTIONS.items():
            function = getattr(library, name)
            function.restype, function.argtypes = result, arguments
    except (AttributeError, OSError):
        return None
    return library


@cache  # never freed, because another thread may be inside it
def _creation_hook() -> object:
    return _OnCreation(lambda pointer, *_: _created.get([]).append(pointer))


def _peer_chain(library: ctypes.CDLL, store: int) -> list[bytes]:
    leaf = library.X509_STORE_CTX_get0_cert(store)
    sent = _items(library, library.X509_STORE_CTX_get0_untrusted(store))
    return [_encoded(library, each) for each in (leaf, *(each for each in sent if each != leaf))]


def _items(library: ctypes.CDLL, stack: int) -> list[int]:
    return [library.OPENSSL_sk_value(stack, i) for i in range(library.OPENSSL_sk_num(stack))]


def _encoded(library: ctypes.CDLL, certificate: int) -> bytes:
    buffer = ctypes.create_string_buffer(library.i2d_X509(certificate, None))
    library.i2d_X509(certificate, c_void_p(ctypes.addressof(buffer)))
    return buffer.raw


def _check_issuers(library: ctypes.CDLL, store: int) -> None:
    """Raise Untrusted unless all issuers in the path that OpenSSL has verified are CAs.

    OpenSSL lets a trusted certificate without basicConstraints sign if its key usage says so. The
    owner of such a certificate could then issue itself any name.
    """
    issuers = _items(library, library.X509_STORE_CTX_get0_chain(store))[1:]
    if any(library.X509_check_ca(each) not in _REAL_AUTHORITIES for each in issuers):
        raise Untrusted(Reason.NOT_A_CA)


def _check_host(library: ctypes.CDLL, store: int) -> None:
    """Raise Untrusted unless the leaf has the name or address that `ssl` was told to expect."""
    leaf = library.X509_STORE_CTX_get0_cert(store)
    expected = library.X509_STORE_CTX_get0_param(store)
    host = library.X509_VERIFY_PARAM_get0_host(expected, 0)
    if host is not None and library.X509_check_host(leaf, host, len(host), 0, None) != 1:
        raise Untrusted(Reason.HOST_MISMATCH)
    address = library.X509_VERIFY_PARAM_get1_ip_asc(expected)
    if address is None:
        library.ERR_clear_error()  # some versions queue an error if no address is expected
        return
    is_match = library.X509_check_ip_asc(leaf, address, 0) == 1
    library.CRYPTO_free(address, b"", 0)
    if not is_match:
        raise Untrusted(Reason.ADDRESS_MISMATCH)
