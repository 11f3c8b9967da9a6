"""Finds the certificates that Java trusts in a PKCS12 store.

Java trusts a certificate that has its attribute of trust, and the own certificate of each key. All
others only complete chains. `cryptography` drops the attributes that tell these apart, and all keys
but one. Source: the JDK's PKCS12KeyStore and TrustStoreUtil.
"""

import itertools
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, NamedTuple

from . import der
from .jks import WrongPassword
from .pkcs12_ciphers import UnknownAlgorithm, decrypt, is_intact

_VERSION: Final = 3
_DATA: Final = "1.2.840.113549.1.7.1"
_ENCRYPTED_DATA: Final = "1.2.840.113549.1.7.6"
_KEY_BAG: Final = "1.2.840.113549.1.12.10.1.2"  # Java ignores the bag of an unencrypted key
_CERTIFICATE_BAG: Final = "1.2.840.113549.1.12.10.1.3"
_SECRET_BAG: Final = "1.2.840.113549.1.12.10.1.5"
_ALIAS: Final = "1.2.840.113549.1.9.20"
_KEY_ID: Final = "1.2.840.113549.1.9.21"
_TRUSTED_USAGE: Final = "2.16.840.1.113894.746875.1.1"
_IMPLIED_KEY_ID: Final = b"01"  # of the first key and its certificate, if they have none


class Trust(NamedTuple):
    """The trusted certificates in DER, and whether a part was skipped for lack of a password."""

    certificates: list[bytes]
    is_partial: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class _Bag:
    kind: str
    certificate: bytes | None
    alias: str | None  # in lower case
    key_id: bytes | None
    is_trusted: bool
    is_first: bool  # in its part of the store


def read_trust(content: bytes, password: str | None) -> Trust:
    """Read a store. As in Java, without a password its checksum and encrypted parts are skipped.

    Raises WrongPassword, UnknownAlgorithm, or ValueError if the store is malformed.
    """
    version, safe, *mac_data = der.children(content)
    if der.integer(version) != _VERSION:
        raise ValueError("the PKCS12 version is unknown")
    kind, wrapped = _typed(safe)
    if kind != _DATA:
        raise UnknownAlgorithm(kind)
    body = der.octets(wrapped)
    if (
        mac_data
        and password is not None
        and not any(is_intact(mac_data[0], body, each) for each in _spellings(password))
    ):
        raise WrongPassword
    bags, is_partial = [], False
    for kind, part in map(_typed, der.children(body)):
        if kind == _DATA:
            bags += _bags(der.octets(part))
        elif kind != _ENCRYPTED_DATA:
            raise UnknownAlgorithm(kind)
        elif password is None:
            is_partial = True
        else:
            bags += _decrypted_bags(part, password)
    return Trust(_trusted(bags), is_partial)


def _trusted(bags: list[_Bag]) -> list[bytes]:
    """Return the first certificate of each entry. Of two entries with one alias, the last stays."""
    entries: dict[str, tuple[_Bag, bytes | None]] = {}
    others: list[tuple[_Bag, bytes | None]] = []
    numbers, keys = map(str, itertools.count(1)), 0
    for bag in bags:
        keys += bag.kind == _KEY_BAG
        key_id = bag.key_id
        if key_id is None and keys == 1 and (bag.kind == _KEY_BAG or bag.is_first):
            key_id = _IMPLIED_KEY_ID
        if bag.kind == _CERTIFICATE_BAG and not bag.is_trusted:
            others.append((bag, key_id))
        elif bag.kind != _KEY_BAG or key_id is not None:
            entries[next(numbers) if bag.alias is None else bag.alias] = bag, key_id
    found = (
        _certificate_of_key(alias, key_id, others) if bag.kind == _KEY_BAG else bag.certificate
        for alias, (bag, key_id) in entries.items()
    )
    return [each for each in found if each is not None]


def _certificate_of_key(
    alias: str, key_id: bytes | None, candidates: list[tuple[_Bag, bytes | None]]
) -> bytes | None:
    """Return the first certificate with the key's id and alias, else the last with one of them."""
    same_id = [bag for bag, its_id in candidates if its_id == key_id]
    same_alias = [bag for bag, _ in candidates if bag.alias == alias]
    matches = [bag for bag in same_id if bag.alias == alias] + same_id[::-1] + same_alias[::-1]
    return matches[0].certificate if matches else None


def _decrypted_bags(part: bytes, password: str) -> list[_Bag]:
    _, encrypted, *_ = der.children(part)
    _, algorithm, ciphertext = der.children(encrypted)
    for each in _spellings(password):
        with suppress(ValueError):  # without a checksum, this is how a wrong password shows
            return _bags(decrypt(algorithm, der.octets(ciphertext), each))
    raise WrongPassword


def _spellings(password: str) -> tuple[str | None, ...]:
    """Return the password, or both forms in which programs encode an empty one."""
    return (password,) if password else ("", None)


def _bags(part: bytes) -> list[_Bag]:
    found = []
    for position, bag in enumerate(der.children(part)):
        kind, value = _typed(bag)
        if kind not in (_KEY_BAG, _CERTIFICATE_BAG, _SECRET_BAG):
            continue
        listed = (each for group in der.children(bag)[2:3] for each in der.children(group))
        attributes = dict(map(_typed, listed))
        alias, key_id = attributes.get(_ALIAS), attributes.get(_KEY_ID)
        found.append(
            _Bag(
                kind=kind,
                certificate=der.octets(_typed(value)[1]) if kind == _CERTIFICATE_BAG else None,
                alias=None if alias is None else der.octets(alias).decode("utf-16-be").lower(),
                key_id=None if key_id is None else der.octets(key_id),
                is_trusted=_TRUSTED_USAGE in attributes,
                is_first=not position,
            )
        )
    return found


def _typed(element: bytes) -> tuple[str, bytes]:
    """Split a sequence of an OID and a container into the OID and the container's first element."""
    name, container, *_ = der.children(element)
    value, *_ = der.children(container)
    return der.oid(name), value
