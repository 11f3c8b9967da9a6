"""The records of __transaction_state, as values and as Kafka's bytes (TransactionLog)."""

from struct import Struct
from typing import Final, NamedTuple

from kbroker.wire import codec
from kbroker.wire.errors import ProtocolError
from kbroker.wire.records.transaction_log_key import TransactionLogKey
from kbroker.wire.records.transaction_log_value import PartitionsSchema, TransactionLogValue

from .state import NO_TIMESTAMP, State, Transaction, by_topic

_INT16 = Struct(">h")

TRANSACTION_LOG: Final = 0  # the type in the key
KEY_VERSION: Final = 0
_NUMBERS: Final = frozenset(state.value for state in State)


class TransactionStored(NamedTuple):
    """The latest state of a transactional id."""

    transactional_id: str
    value: Transaction


class TransactionRemoved(NamedTuple):
    """A tombstone: the transactional id has expired."""

    transactional_id: str


Record = TransactionStored | TransactionRemoved


class UnknownRecord(Exception):
    """A record that this version of kbroker does not use."""


def encode(record: Record, transaction_version: int) -> tuple[bytes, bytes | None]:
    """Encode (key, value) at the cluster's transaction.version. A tombstone's value is None."""
    key = _INT16.pack(TRANSACTION_LOG) + codec.encode(
        TransactionLogKey(transactional_id=record.transactional_id), KEY_VERSION
    )
    if isinstance(record, TransactionRemoved):
        return key, None
    value = record.value
    message = TransactionLogValue(
        producer_id=value.producer_id,
        producer_epoch=value.producer_epoch,
        transaction_timeout_ms=value.timeout_ms,
        transaction_status=value.state.value,
        transaction_partitions=(
            None
            if value.state is State.EMPTY
            else [
                PartitionsSchema(topic=topic, partition_ids=indexes)
                for topic, indexes in by_topic(value.partitions).items()
            ]
        ),
        transaction_last_update_timestamp_ms=value.updated_ms,
        # Kafka 3.9 keeps the previous transaction's start time, but only in memory.
        transaction_start_timestamp_ms=NO_TIMESTAMP
        if value.state is State.EMPTY
        else value.started_ms,
    )
    version = min(transaction_version, 1)
    if version:
        message.previous_producer_id = value.previous_producer_id
        message.next_producer_id = value.next_producer_id
        message.client_transaction_version = value.client_version
    return key, _INT16.pack(version) + codec.encode(message, version)


def decode(key: bytes, value: bytes | None) -> Record:
    """Decode a record. Raises UnknownRecord if unsupported, and ProtocolError if malformed."""
    record_type, body = _split(key)
    if record_type != TRANSACTION_LOG:
        raise UnknownRecord(f"unknown record type {record_type}")
    transactional_id = codec.decode(TransactionLogKey, KEY_VERSION, body).transactional_id
    if value is None:
        return TransactionRemoved(transactional_id)
    version, body = _split(value)
    if not TransactionLogValue.MIN_VERSION <= version <= TransactionLogValue.MAX_VERSION:
        raise UnknownRecord(f"unknown version {version} of a transaction")
    stored = codec.decode(TransactionLogValue, version, body)
    if stored.transaction_status not in _NUMBERS:
        raise UnknownRecord(f"unknown state {stored.transaction_status} of a transaction")
    return TransactionStored(
        transactional_id,
        Transaction(
            stored.producer_id,
            stored.producer_epoch,
            stored.transaction_timeout_ms,
            State(stored.transaction_status),
            stored.transaction_last_update_timestamp_ms,
            partitions={
                (topic.topic, index): None
                for topic in stored.transaction_partitions or ()
                for index in topic.partition_ids
            },
            started_ms=stored.transaction_start_timestamp_ms,
            previous_producer_id=stored.previous_producer_id,
            next_producer_id=stored.next_producer_id,
            client_version=stored.client_transaction_version,
        ),
    )


def _split(data: bytes) -> tuple[int, memoryview]:
    if len(data) < _INT16.size:
        raise ProtocolError(f"{len(data)} bytes are too short for a type or version")
    view = memoryview(data)
    return _INT16.unpack_from(view)[0], view[_INT16.size :]
