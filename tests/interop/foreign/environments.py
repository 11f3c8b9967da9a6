"""Where foreign software lives: virtual environments of their own, made once, and Go's programs.

A virtual environment is named by a digest of what is in it and stays in ~/.cache/kbroker/foreign.
A missing Python or Go is an EnvironmentMissing that says which.
"""

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

from kbroker.compat.kit.caches import fill_once

CACHE = Path("~/.cache/kbroker/foreign").expanduser()
GO_MODULE = Path(__file__).parent / "go"
OLD_GO_MODULE = Path(__file__).parent / "go_old"
NODE_PROGRAMS = Path(__file__).parent / "js"
CODEC_LIBRARIES = ("lz4", "python-snappy", "zstandard")
KAFKA_PYTHON_2_0 = ("kafka-python==2.0.2", *CODEC_LIBRARIES)


class EnvironmentMissing(Exception):
    """A tool that a foreign program needs is not on this machine."""


def virtualenv(python: str, *requirements: str) -> Path:
    """Return the interpreter of a virtual environment of this Python with these requirements.

    Requirements are pip's arguments. Raises EnvironmentMissing if there is no such Python,
    CalledProcessError if pip fails.
    """
    digest = hashlib.sha256("\n".join((python, *requirements)).encode()).hexdigest()[:16]
    folder = CACHE / f"python{python}-{digest}"
    interpreter = folder / "bin" / "python"

    def install():
        subprocess.run([find_python(python), "-m", "venv", "--clear", str(folder)], check=True)
        pip = [str(interpreter), "-m", "pip", "install", "-q", "--disable-pip-version-check"]
        subprocess.run([*pip, *requirements], check=True)

    fill_once(folder, install)
    return interpreter


def find_python(version: str) -> str:
    """Return the interpreter of a Python version, from PATH or pyenv."""
    found = [shutil.which(f"python{version}"), shutil.which("python3")]
    versions = Path(os.environ.get("PYENV_ROOT", "~/.pyenv")).expanduser() / "versions"
    found += [str(path) for path in sorted(versions.glob(f"{version}.*/bin/python"))]
    for candidate in found:
        if candidate and _version(candidate) == version:  # a pyenv shim may have no interpreter
            return candidate
    raise EnvironmentMissing(f"needs Python {version}, which is not on the path")


def _version(interpreter: str) -> str:
    script = "import sys; print('%d.%d' % sys.version_info[:2])"
    done = subprocess.run([interpreter, "-c", script], capture_output=True, text=True, check=False)
    return done.stdout.strip()


def go() -> str:
    """Return the path of `go`. Raises EnvironmentMissing if there is none."""
    found = shutil.which("go")
    if found is None:
        raise EnvironmentMissing("needs Go 1.27 or newer, which is not on the path")
    return found


def go_program(name: str, folder: Path, module: Path = GO_MODULE) -> list[str]:
    program = str(folder / name)
    subprocess.run([go(), "build", "-o", program, f"./{name}"], cwd=module, check=True)
    return [program]


def node_program(name: str, folder: Path) -> list[str]:
    """Install a program of `js/` in the folder. Raises EnvironmentMissing if there is no npm."""
    if shutil.which("npm") is None:
        raise EnvironmentMissing("needs Node.js and npm, which are not on the path")
    shutil.copytree(NODE_PROGRAMS, folder, dirs_exist_ok=True)
    subprocess.run(["npm", "ci", "--silent"], cwd=folder, check=True)
    return ["node", str(folder / name)]


def built(name, sources, build, *lock_files) -> Path:
    """Return the folder that `build(sources, folder)` fills, once for each state of the files."""
    content = b"\0".join(each.name.encode() + each.read_bytes() for each in [*sources, *lock_files])
    folder = CACHE / f"{name}-{hashlib.sha256(content).hexdigest()[:16]}"
    return fill_once(folder, lambda: build(sources, folder))


def build_go(sources, folder: Path, module: Path = GO_MODULE) -> None:
    """Build the program `applications` in the folder, with the dependencies of `module`."""
    # Named files are built with the dependencies of the current folder's module.
    command = [go(), "build", "-o", folder / "applications", *sources]
    subprocess.run(command, cwd=module, check=True)


def install_js(sources, folder: Path) -> None:
    """Copy programs into the folder, and install the dependencies of `js/` beside them."""
    node_program("kafkajs.js", folder)
    for source in sources:
        shutil.copy(source, folder)
