"""The topics and records that a broker starts with, and the file that `--seed` reads them from.

Each line of the file is a JSON object: a topic, or a record as `kbroker consume --json` prints it.

    {"topic": "orders", "partitions": 3, "configs": {"cleanup.policy": "compact"}}
    {"topic": "orders", "key": "k", "value": "v"}
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from kbroker.local.inputs import PARTITION_COUNT_MAX, TopicArgument, UserError, setting_text
from kbroker.local.records import parse_json, parse_record
from kbroker.local.text_files import read_text

from .errors import InvalidArgument, unknown

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.local.records import GivenRecord

    from .messages import Fields

_TOPIC_FIELDS: Final = ("topic", "partitions", "configs")
_RECORD_FIELDS: Final = ("value", "key", "headers", "partition", "timestamp")
_ALSO_PRINTED: Final = ("topic", "offset", "timestamp_type")


@dataclass(frozen=True, slots=True)
class Seed:
    """If a topic is listed twice, its first entry counts."""

    topics: Sequence[TopicArgument] = ()
    records: dict[str, list[GivenRecord]] = field(default_factory=dict)

    def after(self, topics: Sequence[TopicArgument]) -> Seed:
        """Return the seed with other topics before its own."""
        return replace(self, topics=[*topics, *self.topics])


def read_seed(path: str | None) -> Seed:
    """Read a seed file, if there is one. Raises UserError, which names the line."""
    if path is None:
        return Seed()
    topics: dict[str, TopicArgument] = {}
    records: dict[str, list[GivenRecord]] = {}
    # Not splitlines, which also splits at characters that a JSON string may contain.
    for number, line in enumerate(re.split(r"\r\n?|\n", read_text(path, "The seed")), 1):
        if not line.strip():
            continue
        where = f"The seed {path}, line {number}"
        fields = parse_json(line.strip(), where)
        if not isinstance(fields, dict) or not isinstance(fields.get("topic"), str):
            raise UserError(f'{where} must be an object with a "topic".')
        _check_names(fields, {*_TOPIC_FIELDS, *_RECORD_FIELDS, *_ALSO_PRINTED}, where)
        if not fields.keys() <= {*_TOPIC_FIELDS}:
            records.setdefault(fields["topic"], []).append(parse_given(fields, where))
        elif fields["topic"] in topics:
            raise UserError(f"{where} describes topic {fields['topic']!r} a second time.")
        else:
            topics[fields["topic"]] = _topic(fields, where)
    for name, listed in records.items():
        counts = [each.partition + 1 for each in listed if each.partition is not None]
        topics.setdefault(name, TopicArgument(name, max(counts, default=None), {}))
    return Seed(list(topics.values()), records)


def parse_given(record: object, where: str) -> GivenRecord:
    """Check a record, given as its value or as an object. Raises InvalidArgument."""
    fields = record if isinstance(record, dict) and "base64" not in record else {"value": record}
    _check_names(fields, (*_RECORD_FIELDS, *_ALSO_PRINTED), where)
    try:
        return parse_record(fields, where)
    except UserError as error:
        raise InvalidArgument(str(error)) from error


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
