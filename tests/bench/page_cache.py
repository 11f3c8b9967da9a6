"""How much of a set of files is in the page cache, by mincore(2), which reads none of them."""

from __future__ import annotations

import ctypes
import mmap
import os
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path


def resident_percent(paths: Iterable[Path]) -> float:
    """Return the share of the files' pages that are cached. Raises OSError on failure."""
    pages = b"".join(_pages(path) for path in paths if path.stat().st_size)
    return 100 * sum(page & 1 for page in pages) / len(pages)


def _pages(path: Path) -> bytes:
    """Return a byte for each page of the file, whose lowest bit is set if the page is cached."""
    mincore = ctypes.CDLL(None, use_errno=True).mincore
    # ctypes gives the address only of a writable mapping.
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY) as mapping:
        address = ctypes.c_void_p(ctypes.addressof(ctypes.c_char.from_buffer(mapping)))
        pages = ctypes.create_string_buffer(-(-len(mapping) // mmap.PAGESIZE))
        if mincore(address, ctypes.c_size_t(len(mapping)), pages):
            code = ctypes.get_errno()
            raise OSError(code, os.strerror(code), str(path))
    return pages.raw
