"""Reads the headers Content-Type and Accept as Jersey does for Confluent's registry."""

import re
from typing import TYPE_CHECKING, Final

from kbroker.services.registry.errors import Code, RegistryError

if TYPE_CHECKING:
    from .tolerance import Tolerance

_DEFAULT: Final = "application/vnd.schemaregistry.v1+json"
# In the registry's order of preference, which decides among types of equal quality.
_PRODUCED: Final = (_DEFAULT, "application/vnd.schemaregistry+json", "application/json")
_CONSUMED: Final = (*_PRODUCED, "application/octet-stream")
_WILDCARDS: Final = ("*", "*/*", "application/*")


def response_type(accept: str) -> str:
    """Choose the media type of a response, also for an error or an unusable `accept`."""
    qualities = _qualities(accept) or {}
    return max(qualities, key=qualities.__getitem__, default=_DEFAULT)


def check(content_type: str | None, accept: str, tolerance: Tolerance) -> None:
    """Check a request's media types, even if it has no body. Raises RegistryError."""
    if content_type is not None and (name := _name(content_type)) not in (*_CONSUMED, *_WILDCARDS):
        code = Code.UNSUPPORTED_MEDIA_TYPE if "/" in name else Code.BAD_REQUEST
        problem = "unsupported" if "/" in name else "malformed"
        message = f"The Content-Type is {problem}. Use one of {', '.join(_CONSUMED)}."
        tolerance.admit(RegistryError(code, message))
    if (qualities := _qualities(accept)) is None:
        tolerance.admit(RegistryError(Code.BAD_REQUEST, "Accept has a malformed quality."))
    elif not qualities:
        message = f"Accept must allow one of {', '.join(_PRODUCED)}."
        tolerance.admit(RegistryError(Code.NOT_ACCEPTABLE, message))


def _qualities(accept: str) -> dict[str, float] | None:
    """Return the quality of each acceptable type in order, or None if one is malformed."""
    listed: dict[str, float] = {}
    for entry in (accept.strip() or "*/*").split(","):
        found = re.search(r";\s*q=([^;]*)", entry, re.IGNORECASE)
        quality = found[1].strip() if found else "1"
        if not re.fullmatch(r"[01]\.?|0?\.[0-9]{1,3}|1\.0{1,3}", quality):
            return None
        # Unlike RFC 9110, Jersey lets no quality exclude a type, not even 0.
        name = _DEFAULT if _name(entry) in _WILDCARDS else _name(entry)
        listed[name] = max(float(quality), listed.get(name, 0))
    return {each: listed[each] for each in _PRODUCED if each in listed}


def _name(media_type: str) -> str:
    return media_type.partition(";")[0].strip().lower()
