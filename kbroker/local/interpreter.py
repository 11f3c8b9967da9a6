"""Facts about the self-contained archive, in which `sys.executable` is not Python."""

from __future__ import annotations

import sys
from typing import Final

IS_ARCHIVE: Final[bool] = getattr(sys, "frozen", False)
# packaging/archive/main.py has the modules that the archive can run.
MODULE_OPTION: Final = "--internal-module"
