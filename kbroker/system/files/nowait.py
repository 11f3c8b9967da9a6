"""Reads that fail instead of waiting for the disk: Linux's preadv2(2) with RWF_NOWAIT.

A Python that was built for an old glibc, as conda-forge's are, lacks the constant, and its
`os.preadv` refuses every flag. It calls the C library of the machine through ctypes.
"""

import os
import sys
from functools import cache
from typing import TYPE_CHECKING, Final

from kbroker.system import libc

if TYPE_CHECKING:
    from collections.abc import Callable

    # Fills a buffer from a descriptor at a position, and returns the number of bytes.
    Read = Callable[[int, bytearray, int], int]

assert sys.platform != "win32"

_RWF_NOWAIT: Final = 8  # on all architectures


@cache
def reader() -> Read | None:
    """Return a read that raises BlockingIOError if it would wait, or None if there is none."""
    if hasattr(os, "RWF_NOWAIT"):
        return lambda fd, buffer, position: os.preadv(fd, [buffer], position, _RWF_NOWAIT)
    return _reader_of_libc()


def _reader_of_libc() -> Read | None:
    # Both take a position of 64 bits: the first is glibc's name, and the second musl's.
    preadv2 = libc.function("preadv64v2") or libc.function("preadv2")
    if preadv2 is None:
        return None
    import ctypes

    iovec = ctypes.c_size_t * 2  # an address and a length
    preadv2.restype = ctypes.c_ssize_t

    def read(fd: int, buffer: bytearray, position: int) -> int:
        if not buffer:
            return 0  # it has no address
        start = ctypes.c_char.from_buffer(buffer)
        vector = iovec(ctypes.addressof(start), len(buffer))
        size: int = preadv2(fd, vector, 1, ctypes.c_int64(position), _RWF_NOWAIT)
        if size < 0:
            code = ctypes.get_errno()
            raise OSError(code, os.strerror(code))
        return size

    return read
