"""The command: its options, the rounds of each part, and what it prints and writes."""

import argparse
import dataclasses
import os
import sys
import tempfile
import time
import tomllib
import traceback
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.compat import apache
from kbroker.compat.brokers import REPOSITORY
from tests.bench import __doc__ as package_doc
from tests.bench import columns, page
from tests.bench.parts import GROUPS, PARTS
from tests.bench.process_stats import wait_until_quiet
from tests.bench.rows import OURS, missed_targets, table
from tests.bench.scenarios import COMPARISONS, SCENARIOS
from tests.bench.sizes import QUICK, Sizes

if TYPE_CHECKING:
    from tests.bench.columns import Column
    from tests.bench.findings import Findings
    from tests.bench.scenarios import Scenario

VERSION = tomllib.loads((REPOSITORY / "pyproject.toml").read_text("utf-8"))["project"]["version"]
KEPT_BYTES_MAX = 1 << 20
SIZES = [field.name for field in dataclasses.fields(Sizes)]
# With any of these options, the page's titles and methods would not be true.
NOT_FOR_THE_PAGE = ("rows", "quick", "size", "only", "command", "python")


def main() -> int:
    """Measure and print each part. Return 1 if one failed; the others still count."""
    arguments = _arguments()
    apache.choose(arguments.kafka)
    brokers = _columns(arguments)
    versions = {column.name: column.prepare() for column in brokers}
    print(*versions.values(), sep="\n")
    if arguments.write and not versions[OURS].startswith(f"{OURS} {VERSION} "):
        raise SystemExit(f"the checkout has version {VERSION}: run pip install -e . again")
    failed = []
    with tempfile.TemporaryDirectory(prefix="bench-", dir=arguments.folder) as folder:
        for name in arguments.parts or PARTS:
            rows = [row for row in PARTS[name].rows if row.group in (arguments.rows or GROUPS)]
            if not rows:
                continue
            measured, began_s = page.Measured(versions), time.monotonic()
            try:
                if arguments.write:
                    wait_until_quiet()
                _measure(arguments, brokers, {row.group for row in rows}, Path(folder), measured)
                found = {row for values in measured.samples.values() for row in values}
                if missing := [row.name for row in rows if row.name not in found]:
                    raise ValueError(f"none of these brokers has a figure for {', '.join(missing)}")
                if arguments.write:
                    page.write(REPOSITORY, name, measured)
            except Exception:  # one part must not cost the others their hour; the status is 1
                traceback.print_exc()
                failed.append(name)
            print(f"\n{name}, in {time.monotonic() - began_s:.0f} s:\n")
            missed = missed_targets(measured.samples, rows)
            print(table(measured.samples, rows), *measured.notes, *missed, sep="\n")
            sys.stdout.flush()
    if failed:
        print(f"failed: {' '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


def _measure(
    arguments: argparse.Namespace,
    brokers: list[Column],
    groups: set[str],
    folder: Path,
    measured: page.Measured,
) -> None:
    """Run the scenarios of these groups. Each round reverses the order of the brokers."""
    sizes = dataclasses.replace(QUICK if arguments.quick else Sizes(), **dict(arguments.size))
    for scenario in SCENARIOS:
        for number in range(arguments.rounds or (1 if arguments.quick else scenario.rounds)):
            for column in reversed(brokers) if number % 2 else brokers:
                if wanted := scenario.groups & column.groups & groups:
                    own = Path(tempfile.mkdtemp(dir=folder))
                    measured.add(column.name, _run(scenario, column, own, sizes, wanted))
    for group in groups & COMPARISONS.keys():
        able = [column for column in brokers if group in column.groups]
        own = Path(tempfile.mkdtemp(dir=folder))
        try:
            for name, found in COMPARISONS[group](able, own, sizes) if able else ():
                measured.add(name, found)
        finally:
            _empty(own)


def _run(
    scenario: Scenario, column: Column, folder: Path, sizes: Sizes, groups: frozenset[str]
) -> Findings:
    print(f"{column.name}: {','.join(sorted(groups))}", file=sys.stderr)
    broker = column.new(folder)
    try:
        if not scenario.starts_broker:
            broker.start()
        return scenario.run(broker, sizes, groups)
    finally:
        broker.kill()
        _empty(folder)


def _empty(folder: Path) -> None:
    """Truncate large files to free their space. They are deleted after all measurements.

    For five minutes after many files were removed, ext4 takes ten times as long to create one: it
    looks for an inode that was not in use lately.
    """
    for path in folder.rglob("*"):
        if path.is_file() and path.stat().st_size > KEPT_BYTES_MAX:
            os.truncate(path, 0)


def _size(change: str) -> tuple[str, int]:
    name, _, number = change.partition("=")
    if name not in SIZES:
        raise argparse.ArgumentTypeError(f"{name} is none of {', '.join(SIZES)}")
    return name, int(float(number))


def _columns(arguments: argparse.Namespace) -> list[Column]:
    """Return the brokers to measure. Raises SystemExit if --only names another one."""
    found = {"kbroker": columns.kbroker(), "apache": columns.apache_kafka()}
    if arguments.kfake or arguments.write:
        found["kfake"] = columns.kfake()
    if with_jit := columns.kbroker_with_jit():
        found["jit"] = with_jit
    if arguments.python:
        found["python"] = columns.kbroker(arguments.python)
    if arguments.installed:
        found["installed"] = columns.installed_kbroker(arguments.installed)
    found |= {each.name: each for each in map(columns.command, arguments.command)}
    if not set(arguments.only) <= found.keys():
        raise SystemExit(f"--only takes any of {', '.join(found)}")
    return [column for name, column in found.items() if name in (arguments.only or found)]


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.bench",
        description=package_doc,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("parts", nargs="*", metavar="PART", help=f"of {', '.join(PARTS)}; default: all")
    add("--write", action="store_true", help="rewrite the parts' tables and plots on their pages")
    add("--rows", type=lambda text: text.split(","), help=f"of {','.join(sorted(GROUPS))}")
    add("--rounds", type=int, help="instead of each scenario's own number")
    add("--quick", action="store_true", help="use small sizes and one round")
    repeated = {"action": "append", "default": []}
    add("--size", type=_size, metavar="NAME=NUMBER", help=f"of {', '.join(SIZES)}", **repeated)
    add("--only", metavar="BROKER", help="measure only this one; can be repeated", **repeated)
    add("--command", metavar="NAME=COMMAND", help="a broker: {host}, {port}, {data}", **repeated)
    add("--kfake", action="store_true", help="also measure kfake, as --write does; needs Go")
    add("--python", type=columns.python_path, help="also measure kbroker under this Python")
    installed = "in the part syncing, also measure the kbroker that is installed for this Python"
    add("--installed", type=columns.python_path, metavar="PYTHON", help=installed)
    add("--folder", type=Path, help="where the brokers' data lie meanwhile")
    apache.add_option(parser)
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - PARTS.keys():
        parser.error(f"there is no part {', '.join(sorted(unknown))}")
    groups = frozenset[str]().union(*(PARTS[name].groups for name in arguments.parts or PARTS))
    if unknown := set(arguments.rows or ()) - groups:
        parser.error(f"these parts have no rows {', '.join(sorted(unknown))}")
    if arguments.write and (given := [e for e in NOT_FOR_THE_PAGE if getattr(arguments, e)]):
        parser.error(f"--write measures whole parts at their full size, without --{given[0]}")
    return arguments


if __name__ == "__main__":
    sys.exit(main())
