"""Writes `kbroker/common/releases/v4_3.py` and its like from a release's jars.

    python -m tests.interop.releases 4.4.0 [--check]

`--check` writes nothing, and fails if the file differs. A release is written as its difference
from the next one in NAMES of `kbroker/common/releases/release.py`, so write the newer one first.
"""

import argparse
import sys
from pathlib import Path

import kbroker.common.releases

from .facts import facts_of
from .module import module_name, module_text, next_module, tables_of

FOLDER = Path(kbroker.common.releases.__file__).parent


def main() -> int:
    """Return 0, or 1 if `--check` finds a difference."""
    parser = argparse.ArgumentParser(prog="python -m tests.interop.releases", description=__doc__)
    parser.add_argument("version", help="a release of Apache Kafka, 4.4.0")
    parser.add_argument("--check", action="store_true", help="only say whether the file differs")
    arguments = parser.parse_args()
    path = FOLDER / f"{module_name(arguments.version)}.py"
    tables = tables_of(facts_of(arguments.version))
    text = module_text(arguments.version, tables, next_module(arguments.version))
    if arguments.check:
        if path.exists() and path.read_text() == text:
            return 0
        print(f"differs: {path.name}")
        return 1
    path.write_text(text)
    print(f"{path.name}: {len(text.splitlines())} lines")
    return 0


if __name__ == "__main__":
    sys.exit(main())
