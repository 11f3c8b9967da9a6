"""Signals, the parent, and the resources of a process.

Code names what it wants of another process by a signal, on Windows too: SIGTERM for a clean stop,
SIGKILL, SIGSTOP and SIGCONT. `send_signal` does that with the system's own means.
"""

import sys

if sys.platform == "win32":
    from . import windows as _system
else:
    from . import posix as _system

ESSENTIAL_VARIABLES = _system.ESSENTIAL_VARIABLES
HAS_FORKS_AND_SIGNALS = _system.HAS_FORKS_AND_SIGNALS
KILL_COMMAND = _system.KILL_COMMAND
SIGCONT = _system.SIGCONT
SIGKILL = _system.SIGKILL
SIGSTOP = _system.SIGSTOP
STOP_SIGNALS = _system.STOP_SIGNALS
Parent = _system.Parent
accept_stop_requests = _system.accept_stop_requests
count_descriptors = _system.count_descriptors
descriptor_limit = _system.descriptor_limit
disk_bytes = _system.disk_bytes
hang_up_signals = _system.hang_up_signals
is_running = _system.is_running
killing_signal = _system.killing_signal
leave_group = _system.leave_group
raise_descriptor_limit = _system.raise_descriptor_limit
resident_bytes = _system.resident_bytes
restoring_descriptor_limit = _system.restoring_descriptor_limit
send_signal = _system.send_signal
trim_heap = _system.trim_heap
