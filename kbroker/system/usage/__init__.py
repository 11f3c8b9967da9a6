"""What other processes have open, and how much CPU and memory the machine has for them.

Linux does not use psutil, which cannot tell it a container's limits, the peer of a Unix socket, or
how long a thread has waited for a core.
"""

import sys

if sys.platform == "linux":
    from . import linux as _system
    from . import linux_machine as _machine
else:
    from . import portable as _machine
    from . import portable as _system

Observer = _system.Observer
slowdown_meter = _machine.slowdown_meter
this_machine = _machine.this_machine
