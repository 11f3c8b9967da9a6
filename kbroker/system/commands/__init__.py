"""Runs the commands of users, and prints command lines for their shell."""

import sys

if sys.platform == "win32":
    from . import windows as _system
else:
    from . import posix as _system

TERMINAL_SIGNALS = _system.TERMINAL_SIGNALS
USER_SIGNALS = _system.USER_SIGNALS
Starter = _system.Starter
command_line = _system.command_line
exit_status = _system.exit_status
export_line = _system.export_line
join = _system.join
kill = _system.kill
open_job = _system.open_job
pass_on = _system.pass_on
quote = _system.quote
quote_unprintable = _system.quote_unprintable
split = _system.split
