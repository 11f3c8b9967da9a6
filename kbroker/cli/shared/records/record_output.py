"""How `consume` prints records: values, parts of a record, or lines of JSON."""

import sys
from typing import TYPE_CHECKING

from kbroker.cli.shared.streams.output import escape_controls, is_terminal
from kbroker.cli.shared.streams.terminal import console
from kbroker.cli.shared.times import time_text

from .record_json import record_line

if TYPE_CHECKING:
    import argparse
    from collections.abc import Iterable, Sequence

    from rich.console import Console

    from kbroker.client.records.reading import ConsumedRecord

_NULL = b"null"


def add_format(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--json", action="store_true", help="print one line of JSON for each record"
    )
    parser.add_argument("--keys", action="store_true", help="also print keys")
    parser.add_argument("--headers", action="store_true", help="also print headers")
    parser.add_argument("--timestamps", action="store_true", help="also print timestamps")
    parser.add_argument("--offsets", action="store_true", help="also print partitions and offsets")
    parser.add_argument(
        "--verbose",
        action="store_true",
        help="print timestamps, partitions, offsets, headers and keys",
    )
    parser.add_argument(
        "--separator",
        metavar="TEXT",
        default="\t",
        help="the text between columns (default: a tab)",
    )


class RecordOutput:
    """Prints records and counts them."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        self.count = 0
        self.size_bytes = 0
        self._left: int | None = arguments.max
        self._as_json: bool = arguments.json
        self._separator: str = arguments.separator
        self._timestamps: bool = arguments.timestamps or arguments.verbose
        self._offsets: bool = arguments.offsets or arguments.verbose
        self._headers: bool = arguments.headers or arguments.verbose
        self._keys: bool = arguments.keys or arguments.verbose
        self._is_terminal = is_terminal()
        self._console: Console | None = None

    @property
    def is_done(self) -> bool:
        return self._left == 0

    def show(self, records: Sequence[ConsumedRecord]) -> Sequence[ConsumedRecord]:
        """Print records up to the --max limit, and return those printed."""
        if self._left is not None:
            records = records[: self._left]
            self._left -= len(records)
        self.count += len(records)
        if self._is_terminal and not self._as_json:
            self._draw(records)
            return records
        rest = memoryview(b"\n".join([*self._lines(records), b""]))
        self.size_bytes += len(rest)
        while rest:  # with PYTHONUNBUFFERED, a write may be partial
            rest = rest[sys.stdout.buffer.write(rest) :]
        return records

    def flush(self) -> None:
        sys.stdout.buffer.flush()

    def _lines(self, records: Sequence[ConsumedRecord]) -> Iterable[bytes]:
        if self._as_json:
            return [_encode(record_line(each)) for each in records]
        columns = [cells for cells, _ in self._columns(records)]
        return map(_encode(self._separator).join, zip(*columns, strict=True))

    def _columns(self, records: Sequence[ConsumedRecord]) -> list[tuple[list[bytes], str]]:
        """Return the cells and the style of each selected field."""
        columns = []
        if self._timestamps:
            texts = {ms: time_text(ms).encode() for ms in {each.timestamp_ms for each in records}}
            columns.append(([texts[each.timestamp_ms] for each in records], "dim"))
        if self._offsets:
            columns.append(([b"%d:%d" % (each.partition, each.offset) for each in records], "cyan"))
        if self._headers:
            columns.append(
                ([_headers(each) if each.headers else b"-" for each in records], "magenta")
            )
        if self._keys:
            columns.append(
                ([_NULL if each.key is None else each.key for each in records], "yellow")
            )
        columns.append(([_NULL if each.value is None else each.value for each in records], ""))
        return columns

    def _draw(self, records: Sequence[ConsumedRecord]) -> None:
        from rich.text import Text

        if self._console is None:
            self._console = console()
        columns = self._columns(records)
        for index in range(len(records)):
            parts: list[tuple[str, str]] = []
            for cells, style in columns:
                parts += [(self._separator, "")] if parts else []
                shown = cells[index].decode("utf-8", "backslashreplace")
                parts.append((escape_controls(shown), style))
            self._console.print(Text.assemble(*parts), soft_wrap=True)


def _headers(record: ConsumedRecord) -> bytes:
    return b",".join(
        b"%b=%b" % (_encode(key), _NULL if value is None else value)
        for key, value in record.headers
    )


def _encode(text: str) -> bytes:
    """Encode text so that bytes that were not UTF-8 are written out unchanged."""
    return text.encode("utf-8", "surrogateescape")
