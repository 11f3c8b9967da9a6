"""Chooses between the compiled record scanner and Python. Both give the same results.

The compiled copy is used only if it was built from the `scanner.py` that lies beside it, so an edit
in a checkout takes effect at once.
"""

import os
import zlib
from importlib import import_module
from typing import TYPE_CHECKING

from kbroker.storage.errors import InvalidRecord

if TYPE_CHECKING:
    from types import ModuleType

__all__ = [
    "COMPILED",
    "MALFORMED",
    "WHY_NOT_COMPILED",
    "check",
    "invalid_record",
    "scanner",
    "skip_records",
]

COMPILED = f"{__package__}.compiled_scanner"
# The errors that the scanner raises for malformed records.
MALFORMED = (IndexError, ValueError)


def invalid_record(error: Exception) -> InvalidRecord:
    """Convert one of the MALFORMED errors."""
    if isinstance(error, IndexError):
        return InvalidRecord("a record batch ends before its last record")
    return InvalidRecord(f"invalid record structure: {error}")


def _load_compiled() -> ModuleType | str:
    """Return the compiled scanner, or the reason why it cannot be used."""
    try:
        compiled = import_module(COMPILED)
    except ModuleNotFoundError:
        return "the record scanner was not compiled when kbroker was installed"
    except ImportError as error:
        return f"the compiled record scanner cannot be loaded ({error})"
    try:
        with open(os.path.join(os.path.dirname(__file__), "scanner.py"), "rb") as source:
            is_current = zlib.crc32(source.read()) == compiled.SOURCE_CRC
    except FileNotFoundError:
        return compiled  # the archive has no sources
    return compiled if is_current else "scanner.py has changed since kbroker was installed"


_loaded = _load_compiled()
WHY_NOT_COMPILED = _loaded if isinstance(_loaded, str) else None
if TYPE_CHECKING or WHY_NOT_COMPILED:
    from . import scanner
    from .fallback_check import check, skip_records
else:
    scanner, check, skip_records = _loaded, _loaded.check, _loaded.skip_records
