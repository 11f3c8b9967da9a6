"""Drill one program, and print the report. The exit status is 1 if a drill has failed."""

from __future__ import annotations

import argparse
import sys

from kbroker.drills.reports import text

from .catalogue import PROGRAMS, drill_program


def main():
    parser = argparse.ArgumentParser(prog=f"python -m {__package__}", description=__doc__)
    parser.add_argument("name", choices=PROGRAMS, metavar="NAME", help=", ".join(PROGRAMS))
    parser.add_argument("--only", nargs="+", action="extend", default=[], metavar="CELL")
    parser.add_argument("--budget", type=float, metavar="SECONDS")
    options = parser.parse_args()
    report = drill_program(options.name, only=options.only, budget=options.budget)
    for each in report.drills:
        print(text.line(each, width=text.CELL_WIDTH))
    print(f"\n{text.details(report)}")
    return int(report.has_failed)


if __name__ == "__main__":
    sys.exit(main())
