"""Gives the examples their client, kafka-python, without changing the user's environment.

It cannot be a dependency of kbroker: kafka-python-ng and other forks install the same package
`kafka`, which pip would overwrite. A copy in the example's folder comes first on the path of its
scripts, for whichever Python runs them.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.drills.printed import error_in
from kbroker.local.interpreter import IS_ARCHIVE
from kbroker.system.commands import join

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

MAJOR_MIN: Final = 3
REQUIREMENT: Final = "kafka-python==3.0.*"
TIMEOUT_S: Final = 300.0


def provide_client(folder: Path) -> None:
    """Install kafka-python into `folder`, unless a recent one is found. Raises UserError."""
    python = "python3" if IS_ARCHIVE else sys.executable
    status, version = _run([python, "-c", "import kafka; print(kafka.__version__)"], folder)
    major = version.partition(".")[0] if status == 0 else ""
    if major.isdecimal() and int(major) >= MAJOR_MIN:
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
    if not major:
        raise UserError(message)
    print(f"{message}\nThe example may not work with the installed {version}.", file=sys.stderr)


def _installer(python: str, folder: Path) -> list[str]:
    """Return the start of a command that installs from the user's own index."""
    if _run([python, "-c", "import pip"], folder)[0] == 0:
        return [python, "-m", "pip", "install"]
    # uv creates its environments without pip. uvx says where uv is.
    if uv := os.environ.get("UV") or shutil.which("uv"):
        return [uv, "pip", "install", "--python", python]
    return ["pip3", "install"]  # the client is pure Python, so the pip of any Python will do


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
