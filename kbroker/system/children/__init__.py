"""Processes of kbroker that run beside their parent: a detached service, and a cluster's nodes.

A child is a fork where the system has those, and otherwise a command. It has no terminal. Its
standard output is a pipe to the parent, and its standard error a file.
"""

import sys

if sys.platform == "win32":
    from . import windows as _system
else:
    from . import posix as _system

Child = _system.Child
hold_back_signals = _system.hold_back_signals
release_signals = _system.release_signals
show_command = _system.show_command
start_bound = _system.start_bound
start_detached = _system.start_detached
