"""Runs `kbroker drill` on a program, for a test or for `python -m tests.interop.FOLDER NAME`.

A program is called with an empty `folder`, and returns a context manager. That starts what must run
beside the program, and yields the keys of its `drill.toml`. The drill runs in the folder.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import is_dataclass
from pathlib import Path
from typing import NamedTuple, get_args, get_origin, get_type_hints

from kbroker.cli.shared.options.arguments import at_least
from kbroker.drills.report_types import DrillReport


class Run(NamedTuple):
    status: int
    output: str  # empty unless it was captured
    saved: str  # the file of --json; empty if kbroker wrote none

    @property
    def report(self):
        if not self.saved:
            raise RuntimeError(f"kbroker drill wrote no report ({self.status}).\n{self.output}")
        return _typed(DrillReport, json.loads(self.saved))


def drill(program, *words, capture=False, **keys):
    """Drill a program, with further words of the command line and keys of the options file."""
    command = [sys.executable, "-m", "kbroker", "drill", "--options=drill.toml"]
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT} if capture else {}
    with tempfile.TemporaryDirectory() as folder, program(folder=Path(folder)) as own:
        Path(folder, "drill.toml").write_text("\n".join(_pairs(own | keys)))
        path = Path(folder, "report.json")
        command += [f"--json={path.name}", *words]
        done = subprocess.run(command, cwd=folder, errors="replace", check=False, **streams)
        return Run(done.returncode, done.stdout or "", path.read_text() if path.exists() else "")


def main(names, program_of, *, groups=None, own_options=None):
    """Drill the programs that the command line names, and return the `Run` of each name.

    `program_of` gets a name and the parsed options, whose `words` go to `kbroker drill`. `groups`
    has lists of names, which all run if none is named. `own_options` is for `add_argument`.
    """
    groups, module = groups or {}, sys.modules["__main__"]
    parser = argparse.ArgumentParser(
        prog=f"python -m {module.__package__}",
        description=module.__doc__,
        epilog="Other options go to `kbroker drill`.",
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    add = parser.add_argument
    add("names", nargs="*" if groups else "+", metavar="NAME", help=", ".join([*groups, *names]))
    add("--at-once", type=at_least(1), default=1, metavar="N", help="drill N names side by side")
    add("--reports", type=Path, metavar="DIR", help="keep each report there, as NAME.json")
    for flag, keywords in (own_options or {}).items():
        add(flag, **keywords)
    options, options.words = parser.parse_known_args()
    chosen = [each for name in options.names or groups for each in groups.get(name, [name])]
    if unknown := [each for each in chosen if each not in names]:
        parser.error(f"there is no program {unknown[0]}; write an option's value after =")
    programs = {name: program_of(name, options) for name in chosen}
    if options.reports:
        options.reports.mkdir(parents=True, exist_ok=True)

    def run(name):
        began_s = time.monotonic()
        print(f"== {name} begins\n", end="", flush=True)  # one write, which no thread splits
        done = drill(programs[name], *options.words, capture=options.at_once > 1)
        if options.reports and done.saved:
            (options.reports / f"{name}.json").write_text(done.saved)
        end = f"== {name} ended after {time.monotonic() - began_s:.0f} s, status {done.status}\n"
        print((done.output and f"== {name} printed\n{done.output}") + end, end="", flush=True)
        return done

    with ThreadPoolExecutor(options.at_once) as pool:
        return dict(zip(programs, pool.map(run, programs), strict=True))


def status_of(runs):
    """Return the first exit status that is not 0, or else 0."""
    return next((each.status for each in runs.values() if each.status), 0)


def _pairs(table):
    for key, value in table.items():
        if isinstance(value, dict):
            yield f"{key} = {{ {', '.join(_pairs(value))} }}"
        else:
            yield f"{key} = {json.dumps(value, default=Path.__fspath__)}"


def _typed(kind, value):
    """Turn a part of a JSON report back into the class that it was written from."""
    if get_origin(kind) is list:
        return [_typed(*get_args(kind), each) for each in value]
    if not is_dataclass(kind):
        return value
    hints = get_type_hints(kind)
    return kind(**{name: _typed(hint, value[name]) for name, hint in hints.items()})
