"""TCP sockets: binding, connecting, sending files, and waiting for many at once.

A test's process imports this, and cannot import Trio if gevent has patched it. So only `connect`
imports Trio.
"""

import sys

if sys.platform == "win32":
    from . import windows as _system
else:
    from . import posix as _system

ARE_DESCRIPTORS = _system.ARE_DESCRIPTORS
CAN_RESERVE_FOR_NODES = _system.CAN_RESERVE_FOR_NODES
CAN_SHARE_PORTS = _system.CAN_SHARE_PORTS
GONE_BEFORE_ACCEPT = _system.GONE_BEFORE_ACCEPT
MORE_FOLLOWS = _system.MORE_FOLLOWS
bind_for_listening = _system.bind_for_listening
connect = _system.connect
error_text = _system.error_text
has_hung_up = _system.has_hung_up
open_poller = _system.open_poller
refuse_connections = _system.refuse_connections
send_file = _system.send_file
unacknowledged_bytes = _system.unacknowledged_bytes
