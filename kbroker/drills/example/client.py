"""Gives the examples a Python and their client, without changing the user's environment.

kafka-python cannot be a dependency of kbroker: kafka-python-ng and other forks install the same
package `kafka`, which pip would overwrite. A copy in the example's folder comes first on the path
of its scripts, for whichever Python runs them.
"""

import atexit
import os
import shutil
import subprocess
import sys
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.drills.printed import error_in
from kbroker.local.temporary import make_temporary_directory
from kbroker.system.commands import join

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

PYTHON: Final = "python3"  # as the examples' options name it
MAJOR_MIN: Final = 3
REQUIREMENT: Final = "kafka-python==3.0.*"
TIMEOUT_S: Final = 300.0
# The archive's interpreter ignores a script's folder, so the examples run on the user's Python.
IS_ARCHIVE: Final = os.path.exists(f"{sys.executable}._pth")
_NO_USER: Final = "--no-user"  # pip refuses --target if its configuration has `user = true`


def provide_client(folder: Path) -> None:
    """Install kafka-python into `folder`, unless a recent one is found. Raises UserError."""
    python = PYTHON if IS_ARCHIVE else sys.executable
    version = _client_version(python, folder)
    # Later drills of the folder run the user's own Python.
    is_other = not _has_own_folder() and shutil.which(PYTHON) is not None
    if _is_recent(version) and (not is_other or _is_recent(_client_version(PYTHON, folder))):
        return
    command = [*_installer(python, folder), "--target", str(folder.absolute())]
    command += ["--only-binary", ":all:", REQUIREMENT]
    print(f"Installing kafka-python into {folder}, only for the example.", file=sys.stderr)
    status, error = _run(command, folder)
    if status == 0:
        return
    message = (
        f"The example needs kafka-python {MAJOR_MIN}, which could not be installed: "
        f"{error.removesuffix('.')}. Install it: {join(command)}"
    )
    if not version:
        raise UserError(message)
    failing = PYTHON if _is_recent(version) else f"the installed {version}"
    print(f"{message}\nThe example may not work with {failing}.", file=sys.stderr)


def put_python_on_path() -> None:
    """Make the examples' `python3` kbroker's own, until this process ends. Raises UserError."""
    if IS_ARCHIVE:
        return
    if _has_own_folder():
        folder = os.path.dirname(sys.executable)
    else:
        temporary = make_temporary_directory()
        atexit.register(temporary.remove)
        folder = temporary.path
        try:
            os.symlink(sys.executable, os.path.join(folder, PYTHON))
        except OSError as error:
            raise UserError(f"Cannot create a link in {folder}: {error.strerror}.") from error
    os.environ["PATH"] = os.pathsep.join([folder, *os.get_exec_path()])


def _has_own_folder() -> bool:
    """Return False if kbroker's Python may lie beside others, of which `python3` is any one."""
    return IS_ARCHIVE or sys.prefix != sys.base_prefix


def _client_version(python: str, folder: Path) -> str:
    """Return the version of kafka-python that the example would import, or an empty string."""
    status, version = _run([python, "-c", "import kafka; print(kafka.__version__)"], folder)
    return version if status == 0 else ""


def _is_recent(version: str) -> bool:
    major = version.partition(".")[0]
    return major.isdecimal() and int(major) >= MAJOR_MIN


def _installer(python: str, folder: Path) -> list[str]:
    """Return the start of a command that installs from the user's own index."""
    if _run([python, "-c", "import pip"], folder)[0] == 0:
        return [python, "-m", "pip", "install", _NO_USER]
    # uv creates its environments without pip. uvx says where uv is.
    if uv := os.environ.get("UV") or shutil.which("uv"):
        return [uv, "pip", "install", "--python", python]
    return ["pip3", "install", _NO_USER]  # the client is pure Python, so any Python's pip will do


def _run(command: Sequence[str], folder: Path) -> tuple[int | None, str]:
    """Return the exit status, or None without one, and the output or else the error."""
    try:
        done = subprocess.run(
            command, cwd=folder, stdin=subprocess.DEVNULL, capture_output=True, timeout=TIMEOUT_S
        )
    except OSError as error:
        return None, f"{command[0]}: {error.strerror}"
    except subprocess.TimeoutExpired:
        return None, f"{command[0]} did not finish within {TIMEOUT_S:g} s"
    if done.returncode:
        return done.returncode, error_in(done.stderr or done.stdout)
    return 0, done.stdout.decode(errors="replace").strip()
