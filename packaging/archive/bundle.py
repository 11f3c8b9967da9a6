"""Writes the program's folder. `build` runs this script where kbroker is installed.

Beside the launcher `kbroker`, the folder `_internal` has a copy of the interpreter, the standard
library, kbroker with its libraries, and the shared libraries that these load. Nothing in it is a
link or depends on the folder's place.
"""

import fnmatch
import py_compile
import shutil
import sys
import sysconfig
from importlib.metadata import distribution
from importlib.util import cache_from_source
from pathlib import Path
from typing import TYPE_CHECKING

from packaging.requirements import Requirement
from shared_libraries import add_shared_libraries

if TYPE_CHECKING:
    from collections.abc import Iterator

IS_WINDOWS = sys.platform == "win32"
INTERPRETER = "python.exe" if IS_WINDOWS else "python"
STANDARD = Path("lib")
PACKAGES = STANDARD / "site-packages"
# Names at the top of the standard library.
UNUSED_MODULES = (
    *("site-packages", "lib-dynload", "config-3*", "ensurepip", "venv", "pydoc_data"),
    *("idlelib", "turtle*", "*tkinter*", "tcl*.dll", "tk*.dll", "*curses*", "readline.*"),
    *("*sqlite3*", "*dbm*", "_test*", "_ctypes_test*", "xx*", "_xx*"),
)
UNUSED_FOLDERS = {
    *("test", "tests", "_tests", "SelfTest", "__pycache__", "__pyinstaller"),
    *("adodbapi", "Demos", "isapi", "pythonwin", "win32com", "win32comext"),  # in pywin32
}
UNUSED_FILES = (
    *("*.c", "*.chm", "*.h", "*.pdb", "*.pxd", "*.pxi", "*.pyi", "*.pyx"),
    "zstandard/_cffi.*",  # 12 MB for PyPy
)
# pytest collects the suite's tests from their source, and the examples are copied for the user.
WITH_SOURCE = (PACKAGES / "kbroker/compat", PACKAGES / "kbroker/drills/example")
# It sets no variable, since the command of `kbroker run` would inherit that.
# Debian's sh drops variables such as KAFKA_SCRAM-SHA-512. With -p, Bash reads no BASH_ENV. But it
# then replaces exported options with its own, so it takes those of its caller back where it can.
# The last line is continued, since the option onecmd would end the script after it.
BASH = r"""#!/bin/bash -p
restore() {
  [[ $(declare -p "$1") != "declare -rx"* ]] ||
    shopt "$2" $(command -p sed -zn "s/^$1=//p" /proc/$$/environ | command -p tr ':\0' '  ')
}
if [[ -r /proc/$$/environ ]]; then set +p; restore BASHOPTS -qs; restore SHELLOPTS -qso; fi; \
"""
LAUNCHER = """\
exec "$(command -p dirname -- "$(command -p readlink -f -- "$0")")/_internal/python" -m kbroker "$@"
"""


def bundle(folder: Path) -> None:
    internal = folder / "_internal"
    files = {Path(INTERPRETER): interpreter(), **dict(standard_library()), **dict(packages())}
    for name, original in files.items():
        add_file(original, internal, name)
    add_shared_libraries({internal / name: each for name, each in files.items()}, internal)
    # With this file, Python imports from nowhere else, whatever PYTHONHOME or PYTHONPATH says.
    # Only pywin32 needs `site`, for its .pth file.
    lines = [STANDARD, PACKAGES, *(["import site"] if IS_WINDOWS else [])]
    (internal / "python._pth").write_text("".join(f"{each}\n" for each in lines), "utf-8")
    write_launcher(folder)


def interpreter() -> Path:
    """Return the file of the interpreter itself, as opposed to a program that only starts it."""
    if IS_WINDOWS:
        return Path(sys.base_prefix, "python.exe")
    in_framework = Path(sys.base_prefix, "Resources/Python.app/Contents/MacOS/Python")
    return in_framework if in_framework.exists() else Path(sys.executable).resolve()


def standard_library() -> Iterator[tuple[Path, Path]]:
    """Yield each file's name in `_internal` and its original."""
    extensions = [each for each in map(Path, sys.path) if each.name in ("lib-dynload", "DLLs")]
    for root in filter(Path.is_dir, (Path(sysconfig.get_path("stdlib")), *extensions)):
        for top in root.iterdir():
            if not any(fnmatch.fnmatch(top.name, each) for each in UNUSED_MODULES):
                for path in filter(Path.is_file, (top, *top.rglob("*"))):
                    if is_used(name := path.relative_to(root)):
                        yield STANDARD / name, path


def packages() -> Iterator[tuple[Path, Path]]:
    """Yield the same for kbroker and its libraries. Their metadata has their licences."""
    for library in sorted(required_by("kbroker", "all")):
        for path in distribution(library).files or ():
            if path.parts[0] != ".." and is_used(name := Path(path)):  # scripts are in ../bin
                yield PACKAGES / name, Path(str(path.locate()))


def required_by(name: str, extra: str) -> set[str]:
    """Return the names of a distribution and of all that it needs here, directly or not."""
    found: set[tuple[str, str]] = set()
    pending = {(name, extra)}
    while pending:
        name, extra = pending.pop()
        found.add((name, extra))
        for each in map(Requirement, distribution(name).requires or ()):
            if each.marker is None or each.marker.evaluate({"extra": extra}):
                pending |= {(each.name, wanted) for wanted in each.extras or [""]} - found
    return {distribution(name).name for name, _ in found}


def is_used(name: Path) -> bool:
    return UNUSED_FOLDERS.isdisjoint(name.parts) and not any(map(name.match, UNUSED_FILES))


def add_file(original: Path, internal: Path, name: Path) -> None:
    """Copy a file, or write a module's bytecode in its place, which halves the number of files."""
    target = internal / name
    target.parent.mkdir(parents=True, exist_ok=True)
    is_copied = name.suffix != ".py" or any(map(name.is_relative_to, WITH_SOURCE))
    if is_copied:
        shutil.copyfile(original, target)
    if name.suffix == ".py":
        py_compile.compile(
            str(original),
            cache_from_source(target) if is_copied else f"{target}c",
            dfile=str(name),
            doraise=True,
            # Jars and npm's packages do not keep the times of files.
            invalidation_mode=py_compile.PycInvalidationMode.CHECKED_HASH,
        )


def write_launcher(folder: Path) -> None:
    if sys.platform == "win32":
        from distlib.scripts import ScriptMaker

        maker = ScriptMaker(None, str(folder))  # it writes the same kbroker.exe for pip
        maker.executable, maker.variants = r"<launcher_dir>\_internal\python.exe", {""}
        maker.make("kbroker = kbroker.cli:main")
    else:
        shell = BASH if Path("/bin/bash").exists() else "#!/bin/sh\n"
        (folder / "kbroker").write_text(shell + LAUNCHER, "utf-8")
        for program in (folder / "kbroker", folder / "_internal" / INTERPRETER):
            program.chmod(0o755)


if __name__ == "__main__":
    bundle(Path(sys.argv[1]))
