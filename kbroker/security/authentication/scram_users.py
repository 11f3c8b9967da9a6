"""Turns passwords into SCRAM credentials, and parses the syntax of `--add-scram`."""

import re
import secrets
from base64 import b64decode
from typing import TYPE_CHECKING, Final

from kbroker.common.security.credentials import (
    ITERATIONS_MAX,
    ITERATIONS_MIN,
    SALT_BYTES,
    SCRAM_BY_CODE,
    SCRAM_BY_NAME,
)
from kbroker.wire.messages.alter_user_scram_credentials import ScramCredentialUpsertion

if TYPE_CHECKING:
    from kbroker.common.security.credentials import ScramMechanism
    from kbroker.wire.records.user_scram_credential_record import UserScramCredentialRecord

_ENTRY: Final = re.compile(r"(SCRAM-SHA-(?:256|512))=\[(.*)\]", re.DOTALL)
_BETWEEN_ENTRIES: Final = re.compile(r"(?<=\])\s*,\s*(?=SCRAM-SHA-)")
_FIELDS: Final = ("name", "password", "iterations", "salt", "saltedpassword")
_FIELD: Final = re.compile(rf'({"|".join(_FIELDS)})=(?:"(.*?)"|([^,]*))(?:,|\Z)', re.DOTALL)


def upsertion(
    mechanism: ScramMechanism, user: str, password: str, iterations: int, salt: bytes = b""
) -> ScramCredentialUpsertion:
    """Return the change that sets a password. The salt is random unless one is given."""
    salt = salt or secrets.token_bytes(SALT_BYTES)
    return ScramCredentialUpsertion(
        name=user,
        mechanism=mechanism.code,
        iterations=iterations,
        salt=salt,
        salted_password=mechanism.salt_password(password, salt, iterations),
    )


def credential_of(change: ScramCredentialUpsertion) -> UserScramCredentialRecord:
    """Return the metadata record that stores a valid change."""
    mechanism = SCRAM_BY_CODE[change.mechanism]
    return mechanism.credential(change.name, change.salted_password, change.salt, change.iterations)


def parse_users(text: str) -> list[ScramCredentialUpsertion]:
    """Parse entries such as `SCRAM-SHA-256=[name=alice,password=secret]`, separated by commas.

    Raises ValueError, with a text that quotes nothing, if an entry is malformed.
    """
    return [_parse_entry(entry) for entry in _BETWEEN_ENTRIES.split(text.strip())]


def _parse_entry(text: str) -> ScramCredentialUpsertion:
    entry = _ENTRY.fullmatch(text)
    if entry is None:
        raise ValueError("expected SCRAM-SHA-256=[name=NAME,password=PASSWORD], or SCRAM-SHA-512")
    mechanism, fields = SCRAM_BY_NAME[entry[1]], _fields(entry[2])
    name, count = fields.get("name"), fields.get("iterations", str(ITERATIONS_MIN))
    if not name or not name.isascii():
        raise ValueError("a name in ASCII is required")
    if not (count.isdecimal() and ITERATIONS_MIN <= int(count) <= ITERATIONS_MAX):
        raise ValueError(f"iterations must be from {ITERATIONS_MIN} to {ITERATIONS_MAX}")
    try:
        salt = b64decode(fields.get("salt", ""), validate=True)
        salted = b64decode(fields.get("saltedpassword", ""), validate=True)
    except ValueError:
        raise ValueError("salt and saltedpassword must be in base64") from None
    if fields.get("password") and not salted:
        return upsertion(mechanism, name, fields["password"], int(count), salt)
    if "password" in fields or not (salt and salted):
        raise ValueError("either password, or salt and saltedpassword, are required")
    return ScramCredentialUpsertion(
        name=name,
        mechanism=mechanism.code,
        iterations=int(count),
        salt=salt,
        salted_password=salted,
    )


def _fields(text: str) -> dict[str, str]:
    fields = {}
    while text:
        field = _FIELD.match(text)
        if field is None:
            raise ValueError(f"the fields are {', '.join(_FIELDS)}; quote a value that has a comma")
        fields[field[1]] = field[2] or field[3] or ""
        text = text[field.end() :]
    return fields
