"""TLS for the clients of the tests: kbroker's for `RawClient`, and Python's for stock clients."""

import secrets
import ssl
import tempfile
from typing import TYPE_CHECKING

from cryptography.hazmat.primitives import serialization

from kbroker.security.authentication.tls.session import TlsSocket
from kbroker.system.trust import trust_the_system

if TYPE_CHECKING:
    from collections.abc import Mapping


class RawTlsSocket(TlsSocket):
    """A TLS socket with the further methods that `RawClient` calls. It closes the plain socket."""

    recv_into = TlsSocket.readinto

    def settimeout(self, timeout_s: float | None) -> None:
        self._plain.settimeout(timeout_s)

    def gettimeout(self) -> float | None:
        return self._plain.gettimeout()

    def close(self) -> None:
        self._plain.close()


def stock_context(pem: Mapping[str, str], *, check_hostname: bool) -> ssl.SSLContext:
    """Return a context for kafka-python and aiokafka, given the stores as librdkafka's settings."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = check_hostname
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if "ssl.ca.pem" in pem:
        context.load_verify_locations(cadata=pem["ssl.ca.pem"])
        # Stores may have SHA-1 or RSA-1024. The suites stay as they are.
        suites = [each["name"] for each in context.get_ciphers() if each["protocol"] != "TLSv1.3"]
        context.set_ciphers(":".join([*suites, "@SECLEVEL=0"]))
    else:
        trust_the_system(context)
    if "ssl.key.pem" in pem:
        # `ssl` loads a key only from a file. Its password never leaves memory.
        password = secrets.token_hex(32).encode()
        key = serialization.load_pem_private_key(pem["ssl.key.pem"].encode(), None).private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.BestAvailableEncryption(password),
        )
        with tempfile.NamedTemporaryFile(prefix="kbroker-key-") as file:
            file.write(key + pem["ssl.certificate.pem"].encode())
            file.flush()
            context.load_cert_chain(file.name, password=password)
    return context
