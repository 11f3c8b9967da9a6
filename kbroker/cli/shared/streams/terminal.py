"""Creates every console of rich, so that names stay text wherever it prints them.

By default, rich reads `[b]` in a string as a style and `:email:` as an emoji. A `TextColumn` does
so whatever its console says, unless it gets `markup=False`; a format string as a column does not.
"""

import sys
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from rich.console import Console


def console(*, stderr: bool = False) -> Console:
    from rich.console import Console

    return Console(stderr=stderr, markup=False, emoji=False, highlight=False)


def can_redraw(*, stderr: bool = False) -> bool:
    """Return True for a terminal that can move its cursor. On others, a live display is blank."""
    return (sys.stderr if stderr else sys.stdout).isatty() and console(stderr=stderr).is_interactive
