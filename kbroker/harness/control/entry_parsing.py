"""Parses the entries of a seed or of the operation `produce`: records, gaps, transactions, batches.

{"topic": "orders", "gap": 3}
{"topic": "orders", "transaction": "abort", "records": [{"value": "v"}]}
{"topic": "orders", "batch": [{"value": "v"}], "compression": "gzip", "removed_last": 2}
"""

from typing import TYPE_CHECKING, Final

from kbroker.client.record_json.forms import own_fields, parse_record, parse_timestamp
from kbroker.common.inputs import PARTITION_COUNT_MAX, UserError
from kbroker.storage.record.batch import MAGIC

from .batches import CODECS, RAW_SNAPPY, Batch
from .entries import Entry, Gap, Transaction
from .errors import InvalidArgument, unknown

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.client.record_json.forms import GivenRecord, SchemaContext
    from kbroker.client.record_json.notes import Notes

    from .messages import Fields

_GAP_FIELDS: Final = ("topic", "gap", "partition")
_TRANSACTION_FIELDS: Final = ("topic", "transaction", "records", "partition", "id")
_REMOVED_FIELDS: Final = ("removed_first", "removed_between", "removed_last")
_BATCH_FIELDS: Final = (
    *("topic", "batch", "partition", "compression", "skipped", *_REMOVED_FIELDS),
    *("append_time", "delete_horizon", "timestamps", "padded_bytes", "marker", "format"),
)
FIELDS_OF_KINDS: Final = {
    "gap": _GAP_FIELDS,
    "transaction": _TRANSACTION_FIELDS,
    "batch": _BATCH_FIELDS,
}
GAP_MAX: Final = 1_000_000_000  # also the offsets of a batch
SKIPPED_MAX: Final = 10**15
PADDED_BYTES_MAX: Final = 100 << 20
NAME_MAX: Final = 200  # characters of a transaction's id


def parse_entry(
    entry: object, where: str, partition: int | None, context: SchemaContext, notes: Notes
) -> Entry:
    """Parse a record, an offset gap, a transaction or a batch. Raises InvalidArgument.

    `partition` applies unless the entry names its own.
    """
    kinds = [each for each in FIELDS_OF_KINDS if isinstance(entry, dict) and each in entry]
    if not (isinstance(entry, dict) and kinds):
        return placed(parse_given(entry, where, context, notes), partition)
    check_names(entry, FIELDS_OF_KINDS[kinds[0]], where)
    if (own := entry.get("partition")) is not None:
        partition = _whole_number(own, f"{where}: partition", 0, PARTITION_COUNT_MAX)
    if "gap" in entry:
        return Gap(_whole_number(entry["gap"], f"{where}: gap", 1, GAP_MAX), partition or 0)
    field_name = "batch" if "batch" in entry else "records"
    if not isinstance(listed := entry.get(field_name, []), list):
        raise InvalidArgument(f"{where}: {field_name} must be a list.")
    records = [
        placed(parse_given(each, f"{where}: record {number}", context, notes), partition)
        for number, each in enumerate(listed, 1)
    ]
    return (_batch if "batch" in entry else _transaction)(entry, where, records, partition or 0)


def parse_given(record: object, where: str, context: SchemaContext, notes: Notes) -> GivenRecord:
    """Parse a record, given as a bare value or as an object of fields. Raises InvalidArgument."""
    if not isinstance(record, dict) or "base64" in record:
        # Without a schema, a bare list is more likely a mistaken [key, value] than JSON.
        record, context = {"value": record}, context._replace(stores_json=False)
    try:
        fields = own_fields(record, where, context, context.defaults, notes)
        return parse_record(fields, where, context)
    except UserError as error:
        raise InvalidArgument(str(error)) from error


def placed(record: GivenRecord, partition: int | None) -> GivenRecord:
    return record if record.partition is not None else record._replace(partition=partition)


def check_names(fields: Fields, known: Collection[str], where: str) -> None:
    for name in fields:
        if name not in known:
            raise InvalidArgument(f"{where}: {unknown('field', str(name), sorted(known))}")


def _transaction(
    fields: Fields, where: str, records: list[GivenRecord], partition: int
) -> Transaction:
    ending, name = fields["transaction"], fields.get("id")
    if name is not None and not (
        isinstance(name, str) and name.isprintable() and 0 < len(name) <= NAME_MAX
    ):
        raise InvalidArgument(f"{where}: id must be a text of 1 to {NAME_MAX} characters.")
    if ending not in ("commit", "abort") and not (ending == "open" and name):
        raise InvalidArgument(
            f'{where}: transaction must be "commit" or "abort", or "open" with an id.'
        )
    return Transaction(ending == "commit", records, partition, name or "", ending == "open")


def _batch(fields: Fields, where: str, records: list[GivenRecord], partition: int) -> Batch:
    given = {name: each for name, each in fields.items() if each is not None}

    def number(name: str, maximum: int) -> int:
        return _whole_number(given.get(name, 0), f"{where}: {name}", 0, maximum)

    def time_ms(name: str) -> int | None:
        try:
            return parse_timestamp(given.get(name), f"{where}: {name}")
        except UserError as error:
            raise InvalidArgument(str(error)) from error

    def flag(name: str, *, default: bool) -> bool:
        if not isinstance(found := given.get(name, default), bool):
            raise InvalidArgument(f"{where}: {name} must be true or false.")
        return found

    if (compression := given.get("compression", "none")) not in list(CODECS):
        raise InvalidArgument(f"{where}: {unknown('compression', str(compression), CODECS)}")
    first, between, last = (number(each, GAP_MAX) for each in _REMOVED_FIELDS)
    is_marker = flag("marker", default=False)
    batch = Batch(
        records,
        partition,
        compression,
        skipped=number("skipped", SKIPPED_MAX),
        removed_first=first,
        removed_between=between,
        removed_last=last + is_marker,
        append_time_ms=time_ms("append_time"),
        delete_horizon_ms=time_ms("delete_horizon"),
        has_timestamps=flag("timestamps", default=True),
        padded_bytes=number("padded_bytes", PADDED_BYTES_MAX),
        is_marker=is_marker,
        format=number("format", MAGIC) if "format" in given else MAGIC,
    )
    if not 0 < batch.offset_count <= GAP_MAX:
        raise InvalidArgument(f"{where}: a batch must take from 1 to {GAP_MAX} offsets.")
    if is_marker and (records or batch.offset_count > 1):
        raise InvalidArgument(f"{where}: a marker has neither records nor removed offsets.")
    if not records and (compression != "none" or batch.delete_horizon_ms is not None):
        raise InvalidArgument(f"{where}: an empty batch has no compression and no delete_horizon.")
    if batch.padded_bytes and compression != "gzip":
        raise InvalidArgument(f'{where}: padded_bytes needs the compression "gzip".')
    if batch.format < MAGIC:
        _check_old_format(batch, where)
    return batch


def _check_old_format(batch: Batch, where: str) -> None:
    for is_given, what in (
        (not batch.records or batch.removed_last, "offsets after its last record"),
        (any(each.headers for each in batch.records), "headers"),
        (batch.compression in ("zstd", RAW_SNAPPY), f"the compression {batch.compression}"),
        (batch.padded_bytes or batch.delete_horizon_ms is not None, "padding or a delete_horizon"),
        (not batch.format and batch.append_time_ms is not None, "an append_time"),
    ):
        if is_given:
            raise InvalidArgument(f"{where}: a batch of format {batch.format} cannot have {what}.")


def _whole_number(value: object, where: str, minimum: int, maximum: int) -> int:
    if type(value) is not int or not minimum <= value <= maximum:
        raise InvalidArgument(f"{where} must be a whole number from {minimum} to {maximum}.")
    return value
