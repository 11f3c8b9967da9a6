"""Reads the headers Content-Type and Accept as Jersey does for Confluent's registry."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from kbroker.registry.errors import Code, RegistryError

if TYPE_CHECKING:
    from .tolerance import Tolerance

DEFAULT: Final = "application/vnd.schemaregistry.v1+json"
# In the registry's order of preference, which decides among types of equal quality.
_PRODUCED: Final = (DEFAULT, "application/vnd.schemaregistry+json", "application/json")
_CONSUMED: Final = (*_PRODUCED, "application/octet-stream")
_WILDCARDS: Final = ("*", "*/*", "application/*")


def check_content_type(header: str | None, tolerance: Tolerance) -> None:
    """Check a request's media type, even if it has no body. Raises RegistryError."""
    if header is not None and (name := _name(header)) not in (*_CONSUMED, *_WILDCARDS):
        code = Code.UNSUPPORTED_MEDIA_TYPE if "/" in name else Code.BAD_REQUEST
        problem = "unsupported" if "/" in name else "malformed"
        message = f"The Content-Type is {problem}. Use one of {', '.join(_CONSUMED)}."
        tolerance.admit(RegistryError(code, message))


def response_type(accept: str, tolerance: Tolerance) -> str:
    """Choose the media type of the response. Raises RegistryError."""
    qualities: dict[str, float] = {}
    for entry in filter(str.strip, (accept.strip() or "*/*").split(",")):
        found = re.search(r";\s*q=([^;]*)", entry, re.IGNORECASE)
        quality = found[1].strip() if found else "1"
        if not re.fullmatch(r"[01]\.?|0?\.[0-9]{1,3}|1\.0{1,3}", quality):
            tolerance.admit(RegistryError(Code.BAD_REQUEST, "Accept has a malformed quality."))
            return DEFAULT
        # Unlike RFC 9110, Jersey lets no quality exclude a type, not even 0.
        name = DEFAULT if _name(entry) in _WILDCARDS else _name(entry)
        qualities[name] = max(float(quality), qualities.get(name, 0))
    possible = [each for each in _PRODUCED if each in qualities]
    if not possible:
        message = f"Accept must allow one of {', '.join(_PRODUCED)}."
        tolerance.admit(RegistryError(Code.NOT_ACCEPTABLE, message))
    return max(possible, key=qualities.__getitem__, default=DEFAULT)


def _name(media_type: str) -> str:
    return media_type.partition(";")[0].strip().lower()
