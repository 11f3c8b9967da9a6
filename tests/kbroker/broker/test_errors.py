"""How exceptions become error responses, and which of them are logged."""

import logging

import pytest

from kbroker.broker.errors import refusal
from kbroker.storage import errors as storage
from kbroker.wire.errors import ErrorCode, RequestError


@pytest.mark.parametrize(
    ("error", "code", "message"),
    [
        (
            RequestError(ErrorCode.INVALID_CONFIG, "no such key"),
            ErrorCode.INVALID_CONFIG,
            "no such key",
        ),
        (
            storage.DiskFull("/data", "no room"),
            ErrorCode.KAFKA_STORAGE_ERROR,
            "/data: no room",
        ),
        (storage.InvalidRecord("no key"), ErrorCode.INVALID_RECORD, "no key"),
    ],
)
def test_an_expected_error_keeps_its_error_code_and_is_not_logged(
    error: Exception, code: ErrorCode, message: str, caplog: pytest.LogCaptureFixture
) -> None:
    refused = refusal(error, "a part")
    assert (refused.code, refused.message) == (code, message)
    assert not caplog.records


@pytest.mark.parametrize(
    "error",
    [
        KeyError("inside"),
        AssertionError(),
        MemoryError(),
        storage.LogDirLocked("/data"),
        OSError(5, "inside"),
    ],
    ids=repr,
)
@pytest.mark.logs_tracebacks
def test_an_unexpected_error_is_logged_and_returned_as_unknown_server_error(
    error: Exception, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.ERROR)
    refused = refusal(error, "a part")
    unknown = ErrorCode.UNKNOWN_SERVER_ERROR
    assert (refused.code, refused.message) == (unknown, unknown.message)
    (record,) = caplog.records
    assert record.getMessage() == "a part failed"
    assert record.exc_info
    assert record.exc_info[1] is error
