"""Maps a file into memory, or copies it where a mapping is not possible."""

import logging
import mmap
from functools import cache
from typing import TYPE_CHECKING, Any, Final

from kbroker.storage.errors import DiskError, DiskFull
from kbroker.system.address_space import address_space_limit

from .interface import disk_error

if TYPE_CHECKING:
    from .interface import File, Mapping

logger = logging.getLogger("kbroker.storage.segment")

# Mappings leave this much address space for requests, and for threads, whose stacks take 8 MiB.
SPARE_BYTES: Final = 128 << 20


def map_file(file: File, size: int) -> Mapping:
    """Map an open file of the operating system, as `Disk.map` describes."""
    limit_bytes = address_space_limit()
    if limit_bytes is not None and not _has_address_space(size + SPARE_BYTES):
        _warn_once(limit_bytes)
        return CopiedMapping(file, size)
    before = file.size
    if before != size:
        file.truncate(size)
    try:
        return memoryview(mmap.mmap(file.fileno(), size))
    except OSError as error:
        if before != size:
            file.truncate(before)
        raise disk_error(file.path, error) from error


class CopiedMapping(bytearray):
    """A `Mapping` that is a copy of its file, and writes each change through."""

    def __init__(self, file: File, size: int) -> None:
        if file.size > size:
            file.truncate(size)
        super().__init__(file.read_at(0, file.size))
        self._file = file

    def __setitem__(self, where: Any, chunk: Any) -> None:
        try:
            self._file.write_at(where.start, chunk)
        except DiskFull as error:
            # The caller has reserved the space, and cannot undo what it has written elsewhere.
            raise DiskError(error.log_dir, error.reason) from error
        self.extend(bytes(max(0, where.stop - len(self))))
        super().__setitem__(where, chunk)

    def release(self) -> None:
        self._file.close()


def _has_address_space(size: int) -> bool:
    try:
        mmap.mmap(-1, size, access=mmap.ACCESS_READ).close()  # this touches no memory
    except OSError:
        return False
    return True


@cache
def _warn_once(limit_bytes: int) -> None:
    logger.warning(
        "ulimit -v %d leaves too little address space to map more indexes, so their entries are "
        "copied into memory. Raise that limit, or lower log.index.size.max.bytes: each partition "
        "that is written maps twice that size",
        limit_bytes // 1024,
    )
