"""Selects the keys of a JWKS (RFC 7517) that may verify a token, and logs why it skips others."""

import json
import logging
from contextlib import suppress
from typing import Any, Final, NamedTuple

import jwt
from cryptography.exceptions import UnsupportedAlgorithm
from jwt.utils import base64url_decode, base64url_encode

from .endpoint import EndpointError

RSA_BITS_MIN: Final = 2048  # RFC 7518
NAMED_MAX: Final = 10  # skipped keys in one message
_ALGORITHMS: Final = {  # by key type and curve
    ("RSA", None): ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512"),
    ("EC", "P-256"): ("ES256",),
    ("EC", "P-384"): ("ES384",),
    ("EC", "P-521"): ("ES512",),
    ("OKP", "Ed25519"): ("EdDSA",),
    ("OKP", "Ed448"): ("EdDSA",),
}
_NUMBERS: Final = ("n", "e", "x", "y")
_COORDINATE_BYTES: Final = {"P-256": 32, "P-384": 48, "P-521": 66}
_MALFORMED: Final = (ValueError, TypeError, KeyError, OverflowError, jwt.PyJWTError)

log = logging.getLogger("kbroker.authentication")


class SigningKey(NamedTuple):
    public_members: dict[str, Any]
    algorithms: tuple[str, ...]


class _Skipped(NamedTuple):
    reason: str
    level: int = logging.WARNING


def signing_keys(content: bytes, key_name: str) -> list[SigningKey]:
    """Return the usable keys. Raises EndpointError if the content is no JWKS.

    `key_name` is the config key that has the URL.
    """
    keys = []
    skipped: dict[int, list[str]] = {logging.WARNING: [], logging.INFO: []}
    taken: set[tuple[str, str]] = set()
    for number, entry in enumerate(_entries(content), 1):
        found = _signing_key(entry)
        if isinstance(found, SigningKey):
            found = _without_taken(found, taken)
        if isinstance(found, SigningKey):
            keys.append(found)
        else:  # RFC 7517 says to skip it, and the other keys must still be replaced
            key_id = entry.get("kid") if isinstance(entry, dict) else None
            name = repr(key_id[:100]) if isinstance(key_id, str) else f"entry {number}"
            skipped[found.level].append(f"{name} {found.reason}")
    for level, texts in skipped.items():
        if len(texts) > NAMED_MAX:
            texts[NAMED_MAX:] = [f"and {len(texts) - NAMED_MAX} more"]
        if texts:
            log.log(level, "skipping keys in the JWKS of %s: %s", key_name, "; ".join(texts))
    return keys


def _entries(content: bytes) -> list[Any]:
    with suppress(ValueError, TypeError, KeyError, RecursionError):
        if isinstance(entries := json.loads(content)["keys"], list):
            return entries
    raise EndpointError("the content is not a valid JWKS")


def _signing_key(entry: Any) -> SigningKey | _Skipped:
    if not isinstance(entry, dict):
        return _Skipped("is malformed")
    # Some providers write null for a member that is not set, and Kafka reads it that way.
    public = {name: value for name, value in entry.items() if value is not None and name != "d"}
    try:
        if public.get("use", "sig") != "sig" or "verify" not in public.get("key_ops", ["verify"]):
            return _Skipped("is not for signatures", logging.INFO)  # most providers publish one
        kind = public["kty"]
        possible = _ALGORITHMS.get((kind, None if kind == "RSA" else public.get("crv")), ())
        algorithms = tuple(each for each in possible if public.get("alg", "") in ("", each))
        if not algorithms:
            return _Skipped("has no type, curve and algorithm that kbroker accepts")
        # Tools wrap base64 into lines, and Kafka's decoder skips the line ends.
        public |= {name: "".join(str.split(public[name])) for name in _NUMBERS if name in public}
        if kind == "EC":
            size_bytes = _COORDINATE_BYTES[public["crv"]]
            public |= {name: _resized(public[name], size_bytes) for name in ("x", "y")}
        key = jwt.PyJWK(public, algorithms[0])
    except UnsupportedAlgorithm:
        return _Skipped("has an algorithm that this OpenSSL lacks")
    except _MALFORMED:
        return _Skipped("is malformed")
    if kind == "RSA" and key.key.key_size < RSA_BITS_MIN:
        return _Skipped(f"has fewer than {RSA_BITS_MIN} bits")
    return SigningKey(public, algorithms)


def _without_taken(key: SigningKey, taken: set[tuple[str, str]]) -> SigningKey | _Skipped:
    """Leave out the algorithms for which an earlier key has the same id: Kafka uses the first."""
    key_id = key.public_members.get("kid")
    if not isinstance(key_id, str):
        return key
    free = tuple(each for each in key.algorithms if (key_id, each) not in taken)
    taken.update((key_id, each) for each in free)
    return key._replace(algorithms=free) if free else _Skipped("has the id of an earlier key")


def _resized(coordinate: str, size_bytes: int) -> str:
    """Give a coordinate its curve's size. Kafka reads it as a number, whatever its size is."""
    number = int.from_bytes(base64url_decode(coordinate))
    return base64url_encode(number.to_bytes(size_bytes)).decode()
