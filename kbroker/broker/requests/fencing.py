"""The error for a stale producer epoch. Old clients do not know PRODUCER_FENCED (KIP-588)."""

from kbroker.wire.errors import ErrorCode


def code_for(code: ErrorCode, version: int, fenced_version: int) -> ErrorCode:
    """Replace PRODUCER_FENCED with INVALID_PRODUCER_EPOCH before `fenced_version`."""
    if code is ErrorCode.PRODUCER_FENCED and version < fenced_version:
        return ErrorCode.INVALID_PRODUCER_EPOCH
    return code
