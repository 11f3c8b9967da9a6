"""Runs a command whose descendants can be found, frozen and signalled, and never outlive it."""

import sys

if sys.platform == "win32":
    from . import windows as _system
else:
    from . import posix as _system

open_group = _system.open_group
