"""Reads the CSV of `reset-offsets --from-file`, as Kafka, people and spreadsheets write it."""

import csv
import io
from typing import TYPE_CHECKING, Final

from kbroker.cli.shared.options.arguments import PARTITION_MAX
from kbroker.common.inputs import UserError, whole_number
from kbroker.common.text_files import read_text

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.client.cluster import TopicPartition

FILE_ROWS_MAX: Final = 1_000_000
OFFSET_MAX: Final = (1 << 63) - 1
DELIMITERS: Final = ",;\t|"
COLUMNS: Final = ("group", "topic", "partition", "offset")
# The offsets of each group. The key is None for rows that name no group.
GivenOffsets = dict[str | None, dict["TopicPartition", int]]


def read_offsets_file(path: str) -> GivenOffsets:
    """Read rows of [group,]topic,partition,offset, or of the columns that a header names.

    Raises UserError, naming the line, if a row is invalid.
    """
    text = read_text(path, "--from-file")
    try:
        delimiter = _delimiter(text)
        given = _offsets(_rows(text, delimiter), f"--from-file {path}")
    except csv.Error as error:
        raise UserError(f"--from-file {path}: the file is not valid CSV: {error}.") from error
    if not given:
        raise UserError(f"--from-file {path}: the file contains no offsets.")
    return given


def _delimiter(text: str) -> str:
    """Return the last delimiter in the first line that has one twice.

    A group name may contain any of them, but it comes before the numbers.
    """
    for line in io.StringIO(text, newline=""):
        found = [each for each in DELIMITERS if line.count(each) >= 2]
        if found and line.strip() and not line.startswith("#"):
            return max(found, key=line.replace(",\t", ",").rstrip().rfind)
    return ","


def _rows(text: str, delimiter: str) -> Iterator[tuple[int, list[str]]]:
    """Yield the line number and the cells of each row, without blank rows and comments."""
    reader = csv.reader(io.StringIO(text, newline=""), delimiter=delimiter, skipinitialspace=True)
    for row in reader:
        cells = [cell.strip() for cell in row]
        while cells and not cells[-1]:
            cells.pop()
        # A group name may start like a comment, or like Excel's line that names the delimiter.
        may_be_offset = len(cells) == len(COLUMNS) and cells[-1].isdigit()
        if cells and (may_be_offset or not cells[0].startswith(("#", "sep="))):
            yield reader.line_num, cells


def _offsets(rows: Iterator[tuple[int, list[str]]], source: str) -> GivenOffsets:
    given: GivenOffsets = {}
    header: list[str] = []
    for number, cells in rows:
        where = f"{source}, line {number}"
        if number > FILE_ROWS_MAX:
            raise UserError(f"{source}: the file has more than {FILE_ROWS_MAX} lines.")
        names = [_column_name(cell) for cell in cells]
        if all(names.count(name) == 1 for name in COLUMNS[1:]):
            header = names
            continue
        columns = header or COLUMNS[-len(cells) :]
        row = dict(zip(columns, cells, strict=False))
        if len(cells) > len(columns) or not all(row.get(name) for name in COLUMNS[1:]):
            expected = ",".join(header) or "[group,]topic,partition,offset"
            raise UserError(f"{where}: expected {expected}.")
        partition = _number(row["partition"], where, PARTITION_MAX)
        offset = _number(row["offset"], where, OFFSET_MAX)
        # Without this, a column of groups under another heading would apply to every group.
        unknown = [name for name, cell in row.items() if cell and name not in COLUMNS]
        if unknown and "group" not in header:
            raise UserError(f"{where}: column {unknown[0]!r} is none of {', '.join(COLUMNS)}.")
        if "group" in columns and not row.get("group"):
            raise UserError(f"{where}: the group is missing.")
        given.setdefault(row.get("group"), {})[row["topic"], partition] = offset
    return given


def _column_name(heading: str) -> str:
    """Reduce headings such as "Group ID" and "NEW-OFFSET" to the names in COLUMNS."""
    name = "".join(filter(str.isalpha, heading.lower()))
    name = name.removeprefix("new").removeprefix("consumer").removesuffix("id").removesuffix("name")
    return name if name in COLUMNS else heading


def _number(text: str, where: str, maximum: int) -> int:
    number = whole_number(text, maximum)
    if number is None:
        raise UserError(f"{where}: {text!r} is not a valid partition or offset.")
    return number
