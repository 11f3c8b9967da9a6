"""Prints records, with the properties of Kafka's DefaultMessageFormatter."""

import os
import struct
import sys
from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError
from kbroker.config.definition.values import double_text
from kbroker.storage.record.batch import TimestampType

from .session import is_true, tell_of_unused

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from kbroker.client.records.reading import ConsumedRecord

FIELDS = ("timestamp", "partition", "offset", "delivery", "epoch", "headers", "key", "value")
TEXTS = {
    "key.separator": "\t",
    "line.separator": "\n",
    "headers.separator": ",",
    "null.literal": "null",
}
_PACKAGE = "org.apache.kafka.common.serialization."
DESERIALIZERS: Mapping[str, Callable[[bytes], object]] = {
    f"{_PACKAGE}StringDeserializer": lambda content: content.decode(errors="replace"),
    f"{_PACKAGE}ShortDeserializer": lambda content: struct.unpack(">h", content)[0],
    f"{_PACKAGE}IntegerDeserializer": lambda content: struct.unpack(">i", content)[0],
    f"{_PACKAGE}LongDeserializer": lambda content: struct.unpack(">q", content)[0],
    f"{_PACKAGE}DoubleDeserializer": lambda content: double_text(struct.unpack(">d", content)[0]),
}
TIMESTAMP_TYPES = {
    TimestampType.CREATE_TIME: "CreateTime",
    TimestampType.LOG_APPEND_TIME: "LogAppendTime",
}


class Unreadable(UserError):
    """A key or a value does not fit its deserializer."""


class RecordFormatter:
    """The output of `kafka-console-consumer`, for `kbroker.cli.consume.Consume`."""

    def __init__(
        self, properties: Mapping[str, str], count_max: int | None, skips_errors: bool
    ) -> None:
        """Raise UserError for an unsupported deserializer."""
        self.count = 0
        self.size_bytes = 0
        self._count_max = count_max
        self._skips_errors = skips_errors
        properties = {"print.value": "true", **properties}
        self._fields = [name for name in FIELDS if is_true(properties, f"print.{name}")]
        self._texts = {key: os.fsencode(properties.get(key, text)) for key, text in TEXTS.items()}
        self._deserializers = {}
        keys = {f"{field}.deserializer": field for field in ("key", "value", "headers")}
        for key in keys.keys() & properties.keys():
            if properties[key] not in DESERIALIZERS:
                known = ", ".join(DESERIALIZERS)
                raise UserError(f"{key}={properties[key]} is not supported. These are: {known}.")
            self._deserializers[keys[key]] = DESERIALIZERS[properties[key]]
        tell_of_unused(properties, (*TEXTS, *keys, *(f"print.{name}" for name in FIELDS)))

    @property
    def is_done(self) -> bool:
        return self.count == self._count_max

    def show(self, records: Sequence[ConsumedRecord]) -> Sequence[ConsumedRecord]:
        """Print records up to the limit, and return those. Raises Unreadable."""
        if self._count_max is not None:
            records = records[: self._count_max - self.count]
        for record in records:
            self.count += 1
            try:
                cells = [self._cell(record, field) for field in self._fields]
            except struct.error as error:
                problem = f"{record.topic}-{record.partition}, offset {record.offset}: {error}"
                if not self._skips_errors:
                    raise Unreadable(f"Cannot deserialize {problem}.") from error
                print(f"Skipping {problem}.", file=sys.stderr)
                continue
            if cells:
                line = self._texts["key.separator"].join(cells) + self._texts["line.separator"]
                self.size_bytes += sys.stdout.buffer.write(line)
        return records

    def flush(self) -> None:
        sys.stdout.buffer.flush()

    def _cell(self, record: ConsumedRecord, field: str) -> bytes:
        match field:
            case "value":
                return self._content(record.value, field)
            case "key":
                return self._content(record.key, field)
            case "headers":
                pairs = (
                    b"%b:%b" % (k.encode(), self._content(v, field)) for k, v in record.headers
                )
                return self._texts["headers.separator"].join(pairs) or b"NO_HEADERS"
            case "timestamp":
                kind = TIMESTAMP_TYPES.get(record.timestamp_type)
                return f"{kind}:{record.timestamp_ms}".encode() if kind else b"NO_TIMESTAMP"
            case "partition":
                return b"Partition:%d" % record.partition
            case "offset":
                return b"Offset:%d" % record.offset
        return f"{field.capitalize()}:NOT_PRESENT".encode()  # Kafka's tool drops these two as well

    def _content(self, content: bytes | None, field: str) -> bytes:
        content = self._texts["null.literal"] if content is None else content
        deserialize = self._deserializers.get(field)
        return content if deserialize is None else str(deserialize(content)).encode()
