"""Imports `compression.zstd`, which a Python lacks if it was built without libzstd's headers."""

import sys

from kbroker.storage.errors import MissingCodec

try:
    from compression import zstd
except ImportError as error:
    raise MissingCodec(
        f"zstd needs the module compression.zstd, which {sys.executable} cannot import ({error}). "
        "Use a Python that was built with libzstd"
    ) from error

__all__ = ["zstd"]
