"""The limit on a process's address space, which mappings and the stacks of threads count toward."""

import sys

if sys.platform != "win32":
    import resource


def address_space_limit() -> int | None:
    """Return the limit that `ulimit -v` sets, in bytes, or None if there is none."""
    if sys.platform != "win32":
        soft, _ = resource.getrlimit(resource.RLIMIT_AS)
        if soft != resource.RLIM_INFINITY:
            return soft
    return None
