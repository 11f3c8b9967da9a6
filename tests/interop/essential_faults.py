"""Count the known bugs that a drill finds with `--budget 0`, which is the essential faults alone.

They are the faulty services of `mistakes` and the findings of `programs`. The jobs among the
mistakes are left out, since only a service has essential faults.
"""

import argparse
from collections import Counter
from functools import cache

from .mistakes import commands, naming
from .mistakes.catalogue import MISTAKES
from .mistakes.runs import drilled
from .programs.catalogue import FINDINGS, PATIENCE_S, drill_program

SERVICES = {each.id: each for each in MISTAKES if each.kind != "job"}
NAMES = [*SERVICES, *dict.fromkeys(name for name, _, _ in FINDINGS)]


def row(name, has_failed, drills):
    """Return a bug's name, its outcome, and the `drills` whose findings name it."""
    if has_failed:
        return name, "fails, and is named" if drills else "fails, but is not named", drills
    return name, "only warns" if drills else "missed", drills


def of_mistake(mistake):
    outcome = drilled(mistake, commands.in_rounds, is_twin=False, budget_s=0)
    drills = [
        each["name"]
        for each in outcome.drills
        for found in each["findings"]
        if found["level"] != "note" and naming.names(mistake, found["rule"], found["cause"])
    ]
    return row(mistake.id, any(each["result"] == "failed" for each in outcome.drills), drills)


@cache
def report_of(program):
    return drill_program(program, budget=0, patience=PATIENCE_S)


def of_program(program, scenario, rule):
    report = report_of(program)
    drills = [
        each.name
        for each in report.drills
        for found in each.findings
        if found.level != "note" and found.rule == rule
    ]
    return row(f"{program} ({scenario})", report.has_failed, drills)


def rows(names):
    yield from (of_mistake(SERVICES[each]) for each in names if each in SERVICES)
    yield from (of_program(*each) for each in FINDINGS if each[0] in names)


def main():
    parser = argparse.ArgumentParser(prog=f"python -m {__spec__.name}", description=__doc__)
    parser.add_argument("--only", action="append", choices=NAMES, metavar="NAME", help="repeatable")
    names = parser.parse_args().only or NAMES
    counts = Counter()
    print("| bug | outcome | drills |\n|---|---|---|")
    for name, outcome, drills in rows(names):
        counts[outcome] += 1
        print(f"| {name} | {outcome} | {', '.join(dict.fromkeys(drills))} |", flush=True)
    print(f"\nOf {counts.total()} bugs:")
    for outcome, count in sorted(counts.items()):
        print(f"{count:>3} {outcome}")


if __name__ == "__main__":
    main()
