"""Builds the archive for the tests. `.ci/run` runs this before it has installed any library."""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
NEWEST_PYTHON = "python3.15"
PRINT_EXECUTABLE = "import sys; print(sys.executable)"


@cache
def archives_python() -> str:
    """Return the interpreter to build with: PYTHON, or else the newest, which most users have."""
    candidate = os.environ.get("PYTHON") or shutil.which(NEWEST_PYTHON) or sys.executable
    # pyenv's shim would choose again in each directory.
    return subprocess.check_output([candidate, "-c", PRINT_EXECUTABLE], text=True).strip()


def built_archive() -> Path:
    """Return the archive's folder, which is built once for each state of the source.

    KBROKER_TEST_ARCHIVE names a folder that is built already.
    """
    if given := os.environ.get("KBROKER_TEST_ARCHIVE"):
        return Path(given)
    # Not in the checkout or a home directory, which the other user may be unable to enter.
    place = hashlib.sha256(bytes(ROOT)).hexdigest()[:12]
    home = Path(tempfile.gettempdir(), f"kbroker-archive-{os.getuid()}-{place}")
    home.mkdir(exist_ok=True)
    assert home.stat().st_uid == os.getuid(), f"{home} belongs to another user"
    with (home / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        command = [ROOT / "packaging/archive/build", home]
        subprocess.run(command, env=os.environ | {"PYTHON": archives_python()}, check=True)
    return home / "kbroker"


if __name__ == "__main__":
    built_archive()
