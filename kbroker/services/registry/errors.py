"""The registry's errors, with the codes of Confluent's REST API.

Test suites compare messages. So where Confluent's registry has a fixed one, ours is the same, even
in its mistakes of grammar and spacing.
"""

from enum import IntEnum


class Code(IntEnum):
    """An `error_code`. Its first three digits are the HTTP status."""

    BAD_REQUEST = 400
    NOT_FOUND = 404
    METHOD_NOT_ALLOWED = 405
    NOT_ACCEPTABLE = 406
    UNSUPPORTED_MEDIA_TYPE = 415
    UNPROCESSABLE = 422
    SUBJECT_NOT_FOUND = 40401
    VERSION_NOT_FOUND = 40402
    SCHEMA_NOT_FOUND = 40403
    SUBJECT_SOFT_DELETED = 40404
    SUBJECT_NOT_SOFT_DELETED = 40405
    VERSION_SOFT_DELETED = 40406
    VERSION_NOT_SOFT_DELETED = 40407
    NO_SUBJECT_LEVEL = 40408
    NO_SUBJECT_MODE = 40409
    INCOMPATIBLE = 40901
    INVALID_SCHEMA = 42201
    INVALID_VERSION = 42202
    INVALID_LEVEL = 42203
    INVALID_MODE = 42204
    NOT_PERMITTED = 42205
    REFERENCE_EXISTS = 42206
    INVALID_SUBJECT = 42208
    SCHEMA_TOO_LARGE = 42209
    INVALID_RULE_SET = 42210
    CONTEXT_NOT_EMPTY = 42211
    STORE_FAILED = 50001
    TIMED_OUT = 50002


class RegistryError(Exception):
    """A request is refused or has failed."""

    def __init__(self, code: Code, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.status = int(str(code.value)[:3])


class InvalidSchema(RegistryError):
    def __init__(self, reason: str, prefix: str = "Invalid schema: ") -> None:
        super().__init__(Code.INVALID_SCHEMA, f"{prefix}{reason:.1000}")


def subject_not_found(subject: str) -> RegistryError:
    return RegistryError(Code.SUBJECT_NOT_FOUND, f"Subject '{subject}' not found.")


def unsupported(what: str) -> RegistryError:
    return RegistryError(Code.UNPROCESSABLE, f"kbroker's registry does not support {what}.")
