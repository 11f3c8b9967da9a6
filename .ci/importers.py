"""Prints each module of the tests that uses one of the files on standard input, even indirectly.

Only uses within tests/ and compat/ count, since every test imports most of the product.
"""

import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from importlib.util import resolve_name
from pathlib import Path

FOLDERS = (Path("tests"), Path("compat"))
# Parsing all files would take several seconds.
PACKAGE = r"(?:\.|tests|kbroker\.compat)[\w.]*"
IMPORT = re.compile(rf"^ *(?:from ({PACKAGE}) import (\([^)]*|.*)|import ({PACKAGE}))", re.M)
PROGRAM = re.compile(r'"((?:\w+\.)+\w+|[A-Z]\w+)"')


def file_stem(module: str) -> str:
    return module.removeprefix("kbroker.").replace(".", "/")


def imported_files(path: Path, text: str) -> Iterator[str]:
    """Yield the files that a module's imports may name. Not all of them exist."""
    for source, names, plain in IMPORT.findall(text):
        module = file_stem(resolve_name(source or plain, ".".join(path.parent.parts)))
        yield f"{module}.py"
        yield from (f"{module}/{name}.py" for name in ("__init__", *re.findall(r"\w+", names)))


def started_files(path: Path, text: str) -> Iterator[str]:
    """Yield the files of the modules and Java classes that a module's strings may name."""
    for stem in map(file_stem, PROGRAM.findall(text)):
        # The suite's `module_command` takes a name within compat/.
        yield f"{stem}.py" if stem.startswith(("tests/", "compat/")) else f"compat/{stem}.py"
        yield f"{path.parent.as_posix()}/java/{stem}.java"
        yield f"compat/clients/java/{stem}.java"


def main() -> None:
    importers = defaultdict(list)
    for path in sorted(path for folder in FOLDERS for path in folder.rglob("*.py")):
        text = path.read_text("utf-8", "replace")
        for name in (*imported_files(path, text), *started_files(path, text)):
            importers[name].append(path.as_posix())
    names = sys.stdin.buffer.read().decode(errors="replace").splitlines()
    causes = {name: name for name in names}
    for name in names:  # grows while it is walked
        for importer in importers[name]:
            if importer not in causes:
                causes[importer] = causes[name]
                names.append(importer)
                print(f"{importer} (uses {causes[name]})")


if __name__ == "__main__":
    main()
