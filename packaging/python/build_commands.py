"""The commands with which setuptools builds wheels and the scanner. pyproject.toml names them.

KBROKER_COMPILE says when: `auto` goes on without the compiled scanner if compiling fails, `always`
fails then, and `never` builds a pure wheel.
"""

import os
import platform
import shutil
import subprocess
import sys
import tempfile
import zlib
from pathlib import Path

from setuptools import Distribution, Extension
from setuptools.command.bdist_wheel import bdist_wheel
from setuptools.command.build_ext import build_ext
from setuptools.command.editable_wheel import editable_wheel
from setuptools.errors import CompileError, OptionError

SOURCE = "storage/record/scanner.py"
# Under a name of its own, it cannot hide an edited source. See storage/record/scanning.py.
COMPILED = "compiled_scanner"
MODES = ("auto", "always", "never")


class Wheel(bdist_wheel):
    def finalize_options(self) -> None:
        _require_python(self.distribution)
        _add_scanner(self.distribution)
        super().finalize_options()

    def run(self) -> None:
        # setuptools packs whatever is in these folders, also modules that were deleted since.
        for folder in (self.get_finalized_command("build").build_lib, self.bdist_dir):
            if folder and os.path.isdir(folder):
                shutil.rmtree(folder)
        super().run()


class EditableWheel(editable_wheel):
    def finalize_options(self) -> None:
        _require_python(self.distribution)
        _add_scanner(self.distribution)
        super().finalize_options()


class BuildScanner(build_ext):
    def build_extension(self, ext: Extension) -> None:
        target = Path(self.get_ext_fullpath(ext.name))
        target.unlink(missing_ok=True)  # setuptools keeps the files of earlier builds
        compile_scanner(Path(SOURCE), target)


def compile_scanner(source: Path, target: Path) -> None:
    """Compile `source` together with its checksum. Raises CompileError on failure."""
    text = source.read_bytes()
    with tempfile.TemporaryDirectory() as work:
        Path(work, f"{COMPILED}.py").write_bytes(text + b"\nSOURCE_CRC = %d\n" % zlib.crc32(text))
        options = ("--config-file=", f"--cache-dir={os.devnull}")
        done = subprocess.run(
            [sys.executable, "-m", "mypyc", *options, f"{COMPILED}.py"],
            cwd=work,
            env={"MYPYC_OPT_LEVEL": "2", "MYPYC_DEBUG_LEVEL": "0", **os.environ},
            check=False,
        )
        if done.returncode != 0:
            raise CompileError(f"mypyc could not compile {source}")
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.move(Path(work, target.name), target)


def _require_python(distribution: Distribution) -> None:
    """Exit on an old Python, where pip 23 would first try old releases of each library."""
    # setuptools adds this attribute at run time, so its type stubs lack it.
    wanted = distribution.metadata.python_requires  # type: ignore[attr-defined]
    found = platform.python_version()
    if not wanted.contains(found.removesuffix("+"), prereleases=True):
        sys.exit(f"kbroker needs Python {wanted}, and this is {found}.")


def _add_scanner(distribution: Distribution) -> None:
    mode = os.environ.get("KBROKER_COMPILE") or "auto"
    if mode not in MODES:
        raise OptionError(f"KBROKER_COMPILE must be one of {', '.join(MODES)}, not {mode!r}")
    if mode != "never" and not distribution.ext_modules:
        name = f"kbroker.storage.record.{COMPILED}"
        distribution.ext_modules = [Extension(name, [SOURCE], optional=mode == "auto")]
