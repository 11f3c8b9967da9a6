"""Finds the oldest and the newest Python that kbroker supports."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

NEWEST = "3.15"
CACHE = Path.home() / ".cache" / "kbroker"


def oldest_python() -> Path:
    """Return a Python 3.11.0 to 3.11.3, whose `except*` differs from later ones, or exit."""
    pyenv = Path(os.environ.get("PYENV_ROOT") or Path.home() / ".pyenv")
    system = (Path("/usr/bin/python3"), Path("/usr/bin/python3.11"))
    for python in (*system, *sorted(pyenv.glob("versions/3.11.[0-3]/bin/python"))):
        if _version(python) in {f"3.11.{patch}" for patch in range(4)}:
            return python
    return from_conda("3.11.3")


def newest_python() -> Path:
    """Return the newest Python from PATH or the cache, installing it if needed, or exit."""
    python = shutil.which(f"python{NEWEST}")
    if python and _version(Path(python)).startswith(f"{NEWEST}."):
        return Path(python)
    return from_conda(NEWEST)


def from_conda(version: str) -> Path:
    """Return conda-forge's Python from the cache, installing it if needed, or exit."""
    prefix = CACHE / f"python{version}"
    cached = prefix / "bin" / "python"
    if f"{_version(cached)}.".startswith(f"{version}."):
        return cached
    if shutil.which("micromamba") is None:
        raise SystemExit(f"Python {version} is needed, or micromamba to install it.")
    shutil.rmtree(prefix, ignore_errors=True)  # an interrupted install
    create = ["micromamba", "create", "-qy", "-p", str(prefix), "--override-channels"]
    if subprocess.run([*create, "-c", "conda-forge", f"python={version}"]).returncode:
        raise SystemExit(f"micromamba could not install Python {version} from conda-forge.")
    return cached


def _version(python: Path) -> str:
    """Return the version, or an empty string if this Python cannot make a virtual environment."""
    if not python.exists():
        return ""
    code = "import platform, venv; print(platform.python_version())"
    return subprocess.run([python, "-c", code], capture_output=True, text=True).stdout.strip()
