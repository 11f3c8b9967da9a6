"""Finds the oldest and the newest Python that kbroker supports."""

import shutil
import subprocess
from pathlib import Path

OLDEST, NEWEST = "3.14", "3.15"
CACHE = Path.home() / ".cache" / "kbroker"


def find_or_install(version: str) -> Path:
    """Return this Python from PATH or the cache, installing it if needed, or exit."""
    python = shutil.which(f"python{version}")
    if python and _version(Path(python)).startswith(f"{version}."):
        return Path(python)
    return _from_conda(version)


def _from_conda(version: str) -> Path:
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
