"""Arguments, the rounds, and the report."""

from __future__ import annotations

import argparse
import dataclasses
import json
import os
import sys
import tempfile
import time
import traceback
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.compat import apache
from tests.bench import __doc__ as package_doc
from tests.bench import columns
from tests.bench.report import Report, machine
from tests.bench.rows import GROUPS, table
from tests.bench.scenarios import SCENARIOS, Scenario
from tests.bench.sizes import PRESETS, Sizes

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.columns import Column
    from tests.bench.findings import Findings

KEPT_BYTES_MAX = 1 << 20


def main() -> int:
    arguments = _arguments()
    apache.choose(arguments.kafka)
    if arguments.plots:
        from tests.bench.plots import draw

        draw(json.loads(arguments.results.read_text()), arguments.plots)
        return 0
    groups = frozenset(arguments.rows.split(","))
    if not groups <= set(GROUPS):
        print(f"--rows takes any of {','.join(GROUPS)}", file=sys.stderr)
        return 1
    return _measure(arguments, _columns(arguments), groups)


def _measure(arguments: argparse.Namespace, brokers: list[Column], groups: frozenset[str]) -> int:
    """Run the scenarios and print the table. Return 1 if any of them failed."""
    sizes = dataclasses.replace(PRESETS[arguments.preset].sizes, **_changed_sizes(arguments.size))
    report = Report.load(arguments.json)
    failures: list[str] = []
    report.runs.append(
        {
            "began": datetime.now(UTC).isoformat(timespec="seconds"),
            "rows": sorted(groups),
            "sizes": dataclasses.asdict(sizes),
            "machine": machine(),
            "versions": {column.name: column.prepare() for column in brokers},
            "failures": failures,
        }
    )
    with tempfile.TemporaryDirectory(prefix="bench-", dir=arguments.folder) as folder:
        for turn, (number, scenario, column) in enumerate(_turns(arguments, brokers)):
            wanted = groups & scenario.groups & column.groups
            if not wanted:
                continue
            if number == 1:
                report.forget(column.name, wanted)
            label, began = f"round {number}, {column.name}", time.monotonic()
            try:
                found = _run(scenario, column.new(Path(folder, str(turn))), sizes, wanted)
            except Exception as error:  # the other scenarios still count
                traceback.print_exc()
                failures.append(f"{label}, {','.join(sorted(wanted))}: {error!r}")
            else:
                report.add(column.name, found)
                shown = ", ".join(f"{row} {value:.3f}" for row, value in found.values.items())
                print(f"{label} ({time.monotonic() - began:.0f} s): {shown}", file=sys.stderr)
            if arguments.json:
                report.save(arguments.json)
    print(table(report.samples))
    for failure in failures:
        print(f"failed: {failure}", file=sys.stderr)
    return 1 if failures else 0


def _turns(
    arguments: argparse.Namespace, brokers: list[Column]
) -> Iterator[tuple[int, Scenario, Column]]:
    """Yield (round from 1, scenario, broker). Each round reverses the order of the brokers."""
    preset = PRESETS[arguments.preset]
    rounds = arguments.rounds or preset.rounds
    long_rounds = arguments.rounds or preset.long_rounds
    for number in range(1, max(rounds, long_rounds) + 1):
        for scenario in SCENARIOS:
            if number <= (long_rounds if scenario.is_long else rounds):
                for column in brokers if number % 2 else reversed(brokers):
                    yield number, scenario, column


def _run(
    scenario: Scenario, broker: BrokerProcess, sizes: Sizes, groups: frozenset[str]
) -> Findings:
    try:
        if not scenario.starts_broker:
            broker.start()
        return scenario.run(broker, sizes, groups)
    finally:
        broker.kill()
        _empty(broker.folder)


def _empty(folder: Path) -> None:
    """Truncate large files to free their space. They are deleted after all measurements.

    For five minutes after many files were removed, ext4 takes ten times as long to create one: it
    looks for an inode that was not in use lately.
    """
    for path in folder.rglob("*"):
        if path.is_file() and path.stat().st_size > KEPT_BYTES_MAX:
            os.truncate(path, 0)


def _fields() -> list[str]:
    return [field.name for field in dataclasses.fields(Sizes)]


def _changed_sizes(changes: list[str]) -> dict[str, int]:
    """Parse NAME=NUMBER options. Raises SystemExit for a name that is no field of `Sizes`."""
    known = _fields()
    sizes = {}
    for change in changes:
        name, _, number = change.partition("=")
        if name not in known:
            raise SystemExit(f"--size {change}: one of {', '.join(known)}=NUMBER")
        sizes[name] = int(float(number))
    return sizes


def _columns(arguments: argparse.Namespace) -> list[Column]:
    """Return the brokers to measure. Raises SystemExit if --only names another one."""
    found = [columns.apache_kafka(), columns.kbroker()]
    if arguments.python:
        found.append(columns.kbroker(arguments.python))
    if arguments.kfake:
        found.append(columns.kfake())
    found += map(columns.command, arguments.command)
    names = [column.name for column in found]
    chosen = arguments.only or names
    if not set(chosen) <= set(names):
        raise SystemExit(f"--only takes any of {', '.join(names)}")
    return [column for column in found if column.name in chosen]


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.bench",
        description=package_doc,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--rows", default=",".join(GROUPS), help=f"of {','.join(GROUPS)}")
    parser.add_argument("--rounds", type=int, help="instead of the preset's, for every row")
    says = "; ".join(f"{name}: {preset.says}" for name, preset in PRESETS.items())
    parser.add_argument("--preset", choices=PRESETS, default="full", help=says)
    parser.add_argument(
        "--size",
        action="append",
        default=[],
        metavar="NAME=NUMBER",
        help=f"another size than the preset's; of {', '.join(_fields())}; repeatable",
    )
    parser.add_argument("--only", action="append", help="measure this broker only; repeatable")
    parser.add_argument(
        "--command",
        action="append",
        default=[],
        metavar="NAME=COMMAND",
        help="one more broker, with {host}, {port} and {data} filled in",
    )
    parser.add_argument("--kfake", action="store_true", help="also measure kfake; needs Go")
    parser.add_argument(
        "--python",
        type=columns.python_path,
        help="also measure kbroker under this Python, which needs kbroker's dependencies",
    )
    apache.add_option(parser)
    parser.add_argument("--folder", type=Path, help="where the brokers' data lie meanwhile")
    parser.add_argument(
        "--json", type=Path, help="add the results to this file; rows measured again are replaced"
    )
    parser.add_argument("--plots", type=Path, metavar="FOLDER", help="measure nothing, but draw")
    parser.add_argument("results", type=Path, nargs="?", help="what --json wrote, for --plots")
    arguments = parser.parse_args()
    if (arguments.plots is None) != (arguments.results is None):
        parser.error("--plots FOLDER and a file of results go together")
    return arguments


if __name__ == "__main__":
    sys.exit(main())
