"""Tells where the logs of a kept file end, so that a loss on opening is noticed. All calls block.

A broker truncates a damaged log at its start. In a kept file that would look as if the test had
written fewer records.
"""

import io
import os
import struct
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text, printable
from kbroker.storage.file_names import LOG, METADATA_LOG, parse_file_name, parse_partition_dir
from kbroker.storage.record.batch import LOG_OVERHEAD, MAGIC
from kbroker.system.files import native_path

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping
    from typing import BinaryIO

    from kbroker.harness.control.calls import Files

NAMED_MAX: Final = 20  # logs that have lost records
# The offset, the length, the magic, and in the current format the last offset delta.
_HEADER: Final = struct.Struct(">qi4xb6xi")
_LEGACY_BYTES_MIN: Final = 26


def ends_of_files(files: Files) -> dict[str, int]:
    """Return each partition's highest end offset among the files of an archive."""
    return _ends((path, partial(io.BytesIO, each or b"")) for path, each in files.items())


def ends_on_disk(directory: str, node: int | None = None) -> dict[str, int]:
    """Return each partition's highest end offset in an extracted archive. Raises OSError."""
    root = Path(native_path(directory))
    paths = root.glob(f"{'*' if node is None else node}/*/*/*{LOG}")
    return _ends((p.relative_to(root).as_posix(), partial(_open, p)) for p in paths)


def losses(stored: Mapping[str, int], opened: Mapping[str, int]) -> list[str]:
    """Return a sentence for each partition that ends earlier than it did."""
    lost = sorted(name for name, end in stored.items() if opened.get(name, 0) < end)
    sentences = [
        f"The log of {printable(name[:300])} is damaged or incomplete in this file. Its records "
        f"from offset {opened.get(name, 0)} on are lost, and the console does not show them."
        for name in lost[:NAMED_MAX]
    ]
    if more := len(lost[NAMED_MAX:]):
        sentences.append(f"Records are also lost in {count_text(more, 'other log')}.")
    return sentences


def _open(path: Path) -> BinaryIO:
    return path.open("rb")


def _ends(files: Iterable[tuple[str, Callable[[], BinaryIO]]]) -> dict[str, int]:
    ends: dict[str, int] = {}
    for path, open_file in files:
        *_, partition, name = f"/{path}".split("/")
        found, segment = parse_partition_dir(partition), parse_file_name(name)
        if found is None or found.mark or partition == METADATA_LOG:
            continue
        if segment is not None and name.endswith(LOG):
            with open_file() as file:
                ends[partition] = max(ends.get(partition, 0), _end_offset(file, segment[0]))
    return ends


def _end_offset(file: BinaryIO, base_offset: int) -> int:
    """Follow a segment's headers. An unreadable rest counts as one record, unless it is zeros."""
    end, position, size = base_offset, 0, file.seek(0, os.SEEK_END)
    while position < size:
        file.seek(position)
        header = file.read(_HEADER.size)
        if not any(header):  # it was preallocated
            break
        offset, length, magic, delta = _HEADER.unpack(header.ljust(_HEADER.size, b"\0"))
        position += LOG_OVERHEAD + length
        if LOG_OVERHEAD + length < _LEGACY_BYTES_MIN or position > size or offset < end:
            return end + 1
        end = offset + 1 + (delta if magic == MAGIC else 0)  # an older format has its last offset
    return end
