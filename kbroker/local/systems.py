"""Which operating systems can run a broker. This module must be importable on all of them."""

from __future__ import annotations

import sys


def why_unsupported() -> str | None:
    """Return a sentence for the user if this system cannot run a broker, else None."""
    if sys.platform == "win32":
        return (
            "Windows cannot run this part of kbroker; install kbroker in WSL and run it there "
            "(https://learn.microsoft.com/windows/wsl/install)."
        )
    return None
