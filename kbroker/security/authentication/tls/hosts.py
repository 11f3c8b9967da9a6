"""Compares the names in a certificate with a host, which pyOpenSSL leaves to its caller.

Source: the JDK's HostnameChecker and NameConstraintsExtension. Unlike `service_identity`, Java
still falls back on the common name, and many stores rely on that.
"""

import ipaddress
import re
from typing import Final

from cryptography import x509
from cryptography.x509.oid import NameOID

_HOST_NAME: Final = re.compile(r"[a-z0-9-]+(\.[a-z0-9-]+)*")
_WILDCARD: Final = re.compile(r"([a-z0-9-]*)\*([a-z0-9-]*(?:\.[a-z0-9-]+){2,})")


def extension[E: x509.ExtensionType](certificate: x509.Certificate, kind: type[E]) -> E | None:
    return next((e.value for e in certificate.extensions if isinstance(e.value, kind)), None)


def is_named(certificate: x509.Certificate, host: str) -> bool:
    """Return whether a server's certificate is valid for a host name or an address."""
    if address := address_of(host):
        return address in _alternatives(certificate, x509.IPAddress)
    host = host.encode("idna").decode().lower()
    for name in _alternatives(certificate, x509.DNSName) or [_common_name(certificate)]:
        pattern = re.escape(str(name))
        if wildcard := _WILDCARD.fullmatch(str(name).lower()):
            pattern = "[a-z0-9-]*".join(map(re.escape, wildcard.groups()))
        if re.fullmatch(pattern, host, re.ASCII | re.IGNORECASE):
            return True
    return False


def is_common_name_within(certificate: x509.Certificate, limits: x509.NameConstraints) -> bool:
    """Apply name constraints to a common name that could stand for a host.

    OpenSSL does so only for the peer's own certificate, and only if the name has a dot.
    """
    name = _common_name(certificate).lower()
    address = address_of(name)
    kind = x509.IPAddress if address else x509.DNSName
    if _alternatives(certificate, kind) or not (address or _HOST_NAME.fullmatch(name)):
        return True

    def matches(subtrees: list[x509.GeneralName] | None) -> list[bool]:
        values = [each.value for each in subtrees or () if isinstance(each, kind)]
        if address:
            return [address in ipaddress.ip_network(each) for each in values]
        return [f".{name}".endswith(f".{each}".lower().replace("..", ".")) for each in values]

    permitted = matches(limits.permitted_subtrees)
    return (any(permitted) or not permitted) and not any(matches(limits.excluded_subtrees))


def address_of(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None


def _alternatives(certificate: x509.Certificate, kind: type[x509.GeneralName]) -> list[object]:
    names = extension(certificate, x509.SubjectAlternativeName) or ()
    return [each.value for each in names if isinstance(each, kind)]


def _common_name(certificate: x509.Certificate) -> str:
    """Return the most specific common name, or an empty text."""
    names = certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    return str(names[-1].value) if names else ""
