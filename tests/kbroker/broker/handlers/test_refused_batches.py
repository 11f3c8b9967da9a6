"""The broker logs why it refused a batch, since many clients show only the error code."""

from contextlib import suppress

import pytest

from kbroker.broker.handlers import produce
from kbroker.broker.requests.refused_batches import RefusedBatch
from kbroker.broker.requests.services import CloseConnection
from kbroker.compat.kit import request_for
from kbroker.storage.log_config import LogConfig
from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.broker_parts import NOW_MS
from tests.kbroker.broker.cluster_image import NODE_ID, topic_id

from .data_path import DataPath, batch

COMPACTED = LogConfig(cleanup_policy=frozenset({"compact"}))


@pytest.fixture
def path(tmp_path):
    return DataPath(tmp_path)


def send(path, records, topic="t", client_id="billing", acks=1):
    request = request_for.produce("", records, topic_id=topic_id(topic), acks=acks)
    with suppress(CloseConnection):
        produce.handle(request, path.context(0, 13, client_id))


@pytest.mark.parametrize("acks", [0, 1])
@pytest.mark.parametrize(
    ("config", "records", "code", "reason"),
    [
        (COMPACTED, batch(b"secret"), "INVALID_RECORD", "without a key"),
        (None, batch(b"secret", timestamp=NOW_MS * 1000), "INVALID_TIMESTAMP", f"{NOW_MS}000 is"),
        (LogConfig(max_message_bytes=70), batch(b"secret"), "MESSAGE_TOO_LARGE", "maximum of 70"),
        (None, memoryview(bytes(batch(b"secret")) * 2), "INVALID_RECORD", "more than one batch"),
        (None, memoryview(bytes(batch(b"secret"))[:-1] + b"x"), "CORRUPT_MESSAGE", "crc"),
    ],
    ids=["no key", "microseconds", "too large", "two batches", "crc"],
)
def test_a_refused_batch_is_logged_with_client_partition_and_reason_but_no_data(
    path, caplog, config, records, code, reason, acks
):
    path.add("t", config=config)
    send(path, records, acks=acks)
    (record,) = caplog.records
    assert record.levelname == "WARNING"
    assert record.message.startswith("t-0 refused a batch from client 'billing' at ")
    assert f" with {code}: " in record.message
    assert reason in record.message
    assert "secret" not in record.message


def test_an_error_that_the_producer_retries_is_not_logged(path, caplog):
    path.add("t", leader=2, replicas=(NODE_ID, 2))
    send(path, batch(b"a"))
    send(path, batch(b"a"), topic="unknown")
    assert not caplog.records


def test_a_repeated_refusal_is_logged_once_a_minute(path, caplog):
    path.add("t")
    for second in range(150):
        path.clock.now_ms = NOW_MS + second * 1000
        send(path, batch(b"a", timestamp=path.clock.now_ms * 1000))
    assert len(caplog.records) == 3


def test_a_refusal_hides_none_of_another_topic_or_error(path, caplog):
    path.add("t", config=COMPACTED)
    path.add("u", config=COMPACTED)
    send(path, batch(b"a"))
    send(path, batch(b"a"), topic="u")
    send(path, batch(bytes(2 << 20)))
    assert len(caplog.records) == 3


def test_many_clients_cannot_flood_the_log_or_forge_lines(path, caplog):
    path.add("t", config=COMPACTED)
    for number in range(150):
        send(path, batch(b"a"), client_id=f"{number}\n" * 5000)
    *refusals, last = caplog.messages
    assert len(refusals) == 100
    assert all(len(each) < 600 and each.isprintable() for each in refusals)
    assert "are not logged" in last


def test_an_invalid_topic_name_that_an_acl_refuses_cannot_forge_lines():
    code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    text = str(RefusedBatch("billing", "127.0.0.1", "a\n" * 9000, 0, code, "User:\n"))
    assert len(text) < 600
    assert text.isprintable()
