# Tells PyInstaller what the archive contains. `build` runs it where kbroker is installed.
from importlib.metadata import distributions
from importlib.util import find_spec
from pathlib import Path

from PyInstaller.utils.hooks import collect_data_files, collect_submodules, copy_metadata

BUILD_TOOLS = {"altgraph", "macholib", "pip", "pyinstaller", "pyinstaller-hooks-contrib", "setuptools"}
# What the libraries import only for features that kbroker does not use.
UNUSED = [
    *("setuptools", "pkg_resources", "tkinter", "pydoc", "sqlite3", "curses", "readline"),
    *("zstandard._cffi", "zstandard.backend_cffi"),
]


def modules_of(package):
    """List a package's modules without importing them. kbroker imports most of its own by name."""
    (folder,) = map(Path, find_spec(package).submodule_search_locations)
    paths = (each.relative_to(folder).with_suffix("") for each in folder.rglob("*.py"))
    return [".".join((package, *path.parts)).removesuffix(".__init__") for path in paths]


data = collect_data_files("kbroker") + collect_data_files("avro", excludes=["test"])
# pytest collects the suite's tests from their source files.
data += collect_data_files("kbroker.compat", include_py_files=True, excludes=["**/__pycache__"])
data += collect_data_files("kbroker.drills.example", include_py_files=True, excludes=["**/__pycache__"])
data += collect_data_files("kafka")  # the schemas of its protocol
for each in distributions():  # their metadata has their licences
    if each.name.lower().replace("_", "-") not in BUILD_TOOLS:
        data += copy_metadata(each.name)

by_name = [*modules_of("kbroker"), *modules_of("google.type"), *modules_of("kafka")]
by_name += collect_submodules("aiokafka")  # its compiled modules import each other
by_name += [each for each in modules_of("google.protobuf") if each.endswith("_pb2")]
by_name += filter(find_spec, ["kbroker.storage.record.compiled_scanner"])
analysis = Analysis(
    [f"{SPECPATH}/main.py"],
    datas=data,
    hiddenimports=[each for each in by_name if each not in UNUSED],
    excludes=UNUSED,
)
# That hook would import multiprocessing at the start of every command.
scripts = [each for each in analysis.scripts if each[0] != "pyi_rth_multiprocessing"]
program = EXE(PYZ(analysis.pure), scripts, exclude_binaries=True, name="kbroker")
COLLECT(program, analysis.binaries, analysis.datas, name="kbroker")
