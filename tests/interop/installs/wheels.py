"""Checks with a resolver that the wheels exist which the table of docs/platforms.md promises."""

import os
import subprocess
import tomllib
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from .pythons import NEWEST, OLDEST

if TYPE_CHECKING:
    from pathlib import Path

EXTRAS = ("registry", "completion", "security", "compat")
# The extras that need no compiler, and the libraries that always do.
PLATFORMS = {
    "x86_64-manylinux_2_28": (EXTRAS, ()),
    "aarch64-manylinux_2_28": (EXTRAS, ()),
    "aarch64-apple-darwin": (EXTRAS, ()),
    "x86_64-apple-darwin": (EXTRAS[:2], ()),
    "x86_64-pc-windows-msvc": (EXTRAS, ()),
    "aarch64-pc-windows-msvc": (EXTRAS[:3], ()),
    "x86_64-unknown-linux-musl": (EXTRAS[:3], ("lz4", "google-re2")),
    "aarch64-unknown-linux-musl": (EXTRAS[:3], ("lz4", "google-re2")),
}
OLDEST_MACOS = {OLDEST: "13.0", NEWEST: "15.0"}  # by Python, for google-re2
TIMEOUT_S = 300


def check_wheels(uv: Path, project: Path) -> None:
    """Exit unless each platform has its wheels, for each Python of OLDEST_MACOS.

    It checks the pinned versions, which also lie in the ranges of pyproject.toml.
    """
    settings = tomllib.loads((project / "pyproject.toml").read_text(encoding="utf-8"))
    to_build = "\n".join(settings["build-system"]["requires"])

    def failure(platform: str, python: str) -> str:
        extras, built = PLATFORMS[platform]
        command = [uv, "pip", "compile", project / "pyproject.toml", "-", "--only-binary=:all:"]
        command += [f"--python-platform={platform}", f"--python-version={python}"]
        command += [*(f"--extra={e}" for e in extras), *(f"--no-binary={e}" for e in built)]
        command += ["--constraints", project / "packaging/versions.txt", "--no-python-downloads"]
        variables = os.environ | {"MACOSX_DEPLOYMENT_TARGET": OLDEST_MACOS[python]}
        done = subprocess.run(
            command,
            input=to_build,
            env=variables,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
        )
        return f"{platform}, Python {python}: {done.stderr}" if done.returncode else ""

    with ThreadPoolExecutor(4) as pool:
        jobs = [pool.submit(failure, e, python) for e in PLATFORMS for python in OLDEST_MACOS]
    if failures := "".join(each.result() for each in jobs):
        raise SystemExit(failures)
