"""The topics and records that a broker starts with, and the file that `--seed` reads them from.

Each line of the file is a JSON object: a topic, or a record as `kbroker consume --json` prints it.

    {"topic": "orders", "partitions": 3, "configs": {"cleanup.policy": "compact"}}
    {"topic": "orders", "key": "k", "value": "v"}

It can also be a gap in the offsets, or a whole transaction:

    {"topic": "orders", "gap": 3}
    {"topic": "orders", "transaction": "abort", "records": [{"value": "v"}]}
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias

from kbroker.client.json_records import GivenRecord, parse_json, parse_record
from kbroker.common.inputs import PARTITION_COUNT_MAX, TopicArgument, UserError, setting_text
from kbroker.common.text_files import read_text

from .errors import InvalidArgument, unknown

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from .messages import Fields

_TOPIC_FIELDS: Final = ("topic", "partitions", "configs")
_RECORD_FIELDS: Final = ("value", "key", "headers", "partition", "timestamp")
_ALSO_PRINTED: Final = ("topic", "offset", "timestamp_type")
_GAP_FIELDS: Final = ("topic", "gap", "partition")
_TRANSACTION_FIELDS: Final = ("topic", "transaction", "records", "partition")
GAP_MAX: Final = 1_000_000_000


class Gap(NamedTuple):
    """Offsets without records."""

    offsets: int
    partition: int


class Transaction(NamedTuple):
    """Records that are committed or aborted together. Without any, `partition` gets the marker."""

    is_committed: bool
    records: list[GivenRecord]
    partition: int


Entry: TypeAlias = GivenRecord | Gap | Transaction


@dataclass(frozen=True, slots=True)
class Seed:
    """The topics and records to start with. If a topic is listed twice, its first entry counts."""

    topics: Sequence[TopicArgument] = ()
    records: dict[str, list[Entry]] = field(default_factory=dict)

    def after(self, topics: Sequence[TopicArgument]) -> Seed:
        """Return a copy of the seed with `topics` listed before its own."""
        return replace(self, topics=[*topics, *self.topics])


def read_seed(path: str | None) -> Seed:
    """Read a seed file, if there is one. Raises UserError, which names the line."""
    if path is None:
        return Seed()
    topics: dict[str, TopicArgument] = {}
    records: dict[str, list[Entry]] = {}
    # Not splitlines, which also splits at characters that a JSON string may contain.
    for number, line in enumerate(re.split(r"\r\n?|\n", read_text(path, "The seed")), 1):
        if not line.strip():
            continue
        where = f"The seed {path}, line {number}"
        fields = parse_json(line.strip(), where)
        if not isinstance(fields, dict) or not isinstance(fields.get("topic"), str):
            raise UserError(f'{where} must be an object with a "topic".')
        known = {*_TOPIC_FIELDS, *_RECORD_FIELDS, *_ALSO_PRINTED}
        _check_names(fields, {*known, *_GAP_FIELDS, *_TRANSACTION_FIELDS}, where)
        if not fields.keys() <= {*_TOPIC_FIELDS}:
            records.setdefault(fields["topic"], []).append(parse_entry(fields, where))
        elif fields["topic"] in topics:
            raise UserError(f"{where} describes topic {fields['topic']!r} a second time.")
        else:
            topics[fields["topic"]] = _topic(fields, where)
    for name, listed in records.items():
        counts = [index + 1 for index in named_partitions(listed) if index is not None]
        topics.setdefault(name, TopicArgument(name, max(counts, default=None), {}))
    return Seed(list(topics.values()), records)


def parse_entry(entry: object, where: str, partition: int | None = None) -> Entry:
    """Check a record, a gap or a transaction. Raises InvalidArgument.

    `partition` applies unless the entry names its own.
    """
    if not isinstance(entry, dict) or not entry.keys() & {"gap", "transaction"}:
        return _placed(parse_given(entry, where), partition)
    _check_names(entry, _GAP_FIELDS if "gap" in entry else _TRANSACTION_FIELDS, where)
    if (own := entry.get("partition")) is not None:
        partition = _whole_number(own, f"{where}: partition", 0, PARTITION_COUNT_MAX)
    if "gap" in entry:
        return Gap(_whole_number(entry["gap"], f"{where}: gap", 1, GAP_MAX), partition or 0)
    ending, listed = entry["transaction"], entry.get("records", [])
    if ending not in ("commit", "abort"):
        raise InvalidArgument(f'{where}: transaction must be "commit" or "abort".')
    if not isinstance(listed, list):
        raise InvalidArgument(f"{where}: records must be a list.")
    records = [
        _placed(parse_given(each, f"{where}: record {number}"), partition)
        for number, each in enumerate(listed, 1)
    ]
    return Transaction(ending == "commit", records, partition or 0)


def named_partitions(entries: Iterable[Entry]) -> list[int | None]:
    """Return the partitions that entries go to, with None for those that are still to be chosen."""
    return [
        each.partition
        for entry in entries
        for each in (entry.records if isinstance(entry, Transaction) and entry.records else [entry])
    ]


def parse_given(record: object, where: str) -> GivenRecord:
    """Check a record, given as its value or as an object. Raises InvalidArgument."""
    fields = record if isinstance(record, dict) and "base64" not in record else {"value": record}
    _check_names(fields, (*_RECORD_FIELDS, *_ALSO_PRINTED), where)
    try:
        return parse_record(fields, where)
    except UserError as error:
        raise InvalidArgument(str(error)) from error


def _placed(record: GivenRecord, partition: int | None) -> GivenRecord:
    return record if record.partition is not None else record._replace(partition=partition)


def _whole_number(value: object, where: str, minimum: int, maximum: int) -> int:
    if type(value) is not int or not minimum <= value <= maximum:
        raise InvalidArgument(f"{where} must be a whole number from {minimum} to {maximum}.")
    return value


def _topic(fields: Fields, where: str) -> TopicArgument:
    count, configs = fields.get("partitions"), fields.get("configs", {})
    if count is not None and not (type(count) is int and 0 < count <= PARTITION_COUNT_MAX):
        raise UserError(f"{where}: {count!r} is not a valid number of partitions.")
    if not isinstance(configs, dict):
        raise UserError(f"{where}: configs must be an object.")
    texts = {key: setting_text(f"{where}: {key}", value) for key, value in configs.items()}
    return TopicArgument(fields["topic"], count, texts)


def _check_names(fields: Fields, known: Collection[str], where: str) -> None:
    for name in fields:
        if name not in known:
            raise InvalidArgument(f"{where}: {unknown('field', str(name), sorted(known))}")
