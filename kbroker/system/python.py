"""Handles Python's own environment variables, such as those for tracing and for the JIT."""

import os
import sys
from typing import Final

# With these, Python writes more to standard error than a pipe holds.
_TRACING: Final = ("PYTHONDEBUG", "PYTHONMALLOCSTATS", "PYTHONPROFILEIMPORTTIME", "PYTHONVERBOSE")
JIT_VARIABLE: Final = "PYTHON_JIT"  # Python reads it only at its start, and if it has a JIT
# CPython calls its JIT experimental, so this names only where the broker is tested with it.
IS_JIT_TESTED: Final = sys.platform == "linux" and sys.version_info[:2] == (3, 15)


def is_tracing() -> bool:
    """Return True if a variable makes Python trace its own work on standard error."""
    return any(map(os.environ.get, _TRACING))


def template_environment() -> dict[str, str]:
    """Return the variables for a template of brokers, which runs no command of the user.

    It does not trace, because its standard error is read only after a failure. It uses a tested
    JIT, unless the user has set the variable for that.
    """
    quiet = {name: text for name, text in os.environ.items() if name not in _TRACING}
    return {JIT_VARIABLE: "1", **quiet} if IS_JIT_TESTED else quiet


def prefer_users_path() -> None:
    """Move the environment that uvx has made for kbroker from the start of the PATH to its end.

    Otherwise the user's commands would get its `python`. They can still call `kbroker`.
    """
    first, *others = os.get_exec_path()
    if "UV" not in os.environ or not others or first != os.path.dirname(sys.executable):
        return
    # uvx uses an environment in uv's cache, or that of `uv tool install`. `uv run --with` uses the
    # cache too, but for the user's commands, and so it activates the environment.
    marks = ("../../CACHEDIR.TAG", "uv-receipt.toml")
    is_of_uv = any(os.path.exists(os.path.join(sys.prefix, each)) for each in marks)
    if is_of_uv and os.environ.get("VIRTUAL_ENV") != sys.prefix:
        os.environ["PATH"] = os.pathsep.join([*others, first])


def exit_without_prompt(status: int) -> None:
    """Exit as usual despite PYTHONINSPECT, which turns SystemExit into a traceback and a prompt.

    Without a terminal, that variable gives even a successful command the status 1. Python code
    cannot clear it, and `os._exit` would skip the exit handlers.
    """
    import ctypes

    ctypes.pythonapi.Py_Exit(status)
