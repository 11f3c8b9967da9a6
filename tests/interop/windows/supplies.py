"""Fetches Wine, programs for Windows and their wheels, once, into ~/.cache/kbroker/windows.

Only this module needs the network. Wine itself runs where there is nothing but loopback.
"""

from __future__ import annotations

import fcntl
import hashlib
import shutil
import subprocess
import sys
from pathlib import Path

from tests.interop.foreign import environments

CACHE = Path("~/.cache/kbroker/windows").expanduser()
REPOSITORY = Path(__file__).parents[3]
PYTHON = "3.12"
# The Wine 8 of Debian 12 cannot load cramjam, which python-snappy needs. This one has Wine 10.
DEBIAN = "trixie"


def once(name, make, *inputs):
    """Return the folder that `make(folder)` fills, once for each value of the inputs."""
    digest = hashlib.sha256(repr(inputs).encode()).hexdigest()[:12]
    folder = CACHE / f"{name}-{digest}"
    complete = folder.with_suffix(".complete")
    CACHE.mkdir(parents=True, exist_ok=True)
    with folder.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not complete.exists():
            shutil.rmtree(folder, ignore_errors=True)
            make(folder)
            complete.touch()
    return folder


def debian():
    """Return the root of a Debian that has Wine."""

    def make(root):
        # Nothing here has to survive a crash, and dpkg spends much of its time syncing.
        settings = root / "etc/dpkg/dpkg.cfg.d"
        settings.mkdir(parents=True)
        (settings / "unsafe-io").write_text("force-unsafe-io\n")
        # In a mount namespace of its own, so that a failure leaves no /proc mounted in the cache.
        options = ["--variant=minbase", "--include=wine,wine64"]
        _run("unshare", "--mount", "debootstrap", *options, DEBIAN, root)

    return once("debian", make, DEBIAN)


def conda(*packages):
    """Return the folder with conda-forge's Windows builds of these packages."""

    def make(folder):
        source = ["--platform", "win-64", "--override-channels", "--channel", "conda-forge"]
        _run("micromamba", "create", "--yes", "--prefix", folder, *source, *packages)

    return once("conda", make, packages)


def python():
    """Return the folder of a Python with nothing installed."""
    return conda(f"python={PYTHON}")


def wheels(*others):
    """Return a folder from which pip can install kbroker with its extras, and other packages."""
    project = REPOSITORY / "pyproject.toml"
    extras = ["--extra=test", "--extra=compat"]

    def make(folder):
        # pip would evaluate the markers of requirements for Linux, so uv resolves them.
        folder.mkdir()
        (more := folder / "more.in").write_text("\n".join(["setuptools", *others]))
        pinned = folder / "requirements.txt"
        uv = [environments.virtualenv("{}.{}".format(*sys.version_info), "uv"), "-m", "uv"]
        target = ["--python-platform=windows", f"--python-version={PYTHON}", "--only-binary=:all:"]
        _run(*uv, "pip", "compile", *target, *extras, project, more, "--output-file", pinned)
        target[0] = "--platform=win_amd64"
        pip = [sys.executable, "-m", "pip", "download", "--no-deps", "--dest", folder]
        _run(*pip, *target, "--requirement", pinned)

    requirements = project.read_text().partition("\ndependencies")[2].partition("[project.scripts]")
    return once("wheels", make, PYTHON, requirements[0], others)


def _run(*command):
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        output = (done.stdout + done.stderr)[-4000:]
        raise environments.EnvironmentMissing(f"{' '.join(map(str, command))} failed:\n{output}")
