# Tells PyInstaller what the archive contains. `build` runs it where kbroker is installed.
# PyInstaller follows only import statements, and would miss whatever is imported lazily or by name.
# So kbroker and its libraries are included whole, from the lists of their installed files.
from importlib.metadata import distribution
from inspect import getmodulename

from packaging.requirements import Requirement
from PyInstaller.utils.hooks import collect_data_files, copy_metadata

# What the libraries import only for features that kbroker does not use.
UNUSED = [
    *("setuptools", "pkg_resources", "mypy", "tkinter", "pydoc", "sqlite3", "curses", "readline"),
    *("zstandard._cffi", "zstandard.backend_cffi"),  # for PyPy
]
UNUSED_FOLDERS = {"test", "tests", "_tests", "SelfTest", "__pycache__", "__pyinstaller"}
SOURCE_SUFFIXES = {".c", ".h", ".pxd", ".pxi", ".pyi", ".pyx"}
# Its modules are not named by their paths, and it contains an IDE. PyInstaller has hooks for it.
LEFT_TO_HOOKS = {"pywin32"}


def required_by(name, extra):
    """Return the names of a distribution and of all that it needs here, directly or not."""
    found, pending = set(), {(name, extra)}
    while pending:
        name, extra = pending.pop()
        found.add((name, extra))
        for each in map(Requirement, distribution(name).requires or ()):
            if each.marker is None or each.marker.evaluate({"extra": extra}):
                pending |= {(each.name, wanted) for wanted in each.extras or [""]} - found
    return {distribution(name).name for name, _ in found}


def package_files(name):
    """Yield a distribution's modules and data, without its tests, scripts and metadata."""
    for path in distribution(name).files:
        top = getmodulename(path.parts[0]) or path.parts[0]
        is_in_package = "." not in top  # unlike ../bin, NAME.dist-info and NAME.libs
        is_used = UNUSED_FOLDERS.isdisjoint(path.parts) and path.suffix not in SOURCE_SUFFIXES
        if is_in_package and is_used:
            yield path


libraries = required_by("kbroker", "all")
modules, data = [], []
for library in sorted(libraries - LEFT_TO_HOOKS):
    for path in package_files(library):
        if module := getmodulename(path.name):
            modules.append(".".join((*path.parent.parts, module)).removesuffix(".__init__"))
        else:
            data.append((str(path.locate()), str(path.parent)))
for library in sorted(libraries):  # their metadata has their licences
    data += copy_metadata(library)
# pytest collects the suite's tests from their source files.
data += collect_data_files("kbroker.compat", include_py_files=True, excludes=["**/__pycache__"])
data += collect_data_files("kbroker.drills.example", include_py_files=True, excludes=["**/__pycache__"])

analysis = Analysis(
    [f"{SPECPATH}/main.py"],
    datas=data,
    hiddenimports=[each for each in modules if each not in UNUSED],
    excludes=UNUSED,
)
# That hook would import multiprocessing at the start of every command.
scripts = [each for each in analysis.scripts if each[0] != "pyi_rth_multiprocessing"]
program = EXE(PYZ(analysis.pure), scripts, exclude_binaries=True, name="kbroker")
COLLECT(program, analysis.binaries, analysis.datas, name="kbroker")
