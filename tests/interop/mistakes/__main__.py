"""Run the faulty applications and their twins under kbroker, and print what it has found.

The exit status is 1 if a twin was blamed, or a faulty application failed its test on a broker
without faults.
"""

import argparse
import shlex
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import commands
from .catalogue import MISTAKES
from .runs import Outcome, checked, drilled
from .unseen import UNSEEN

MODES = ["check", "chaos", "drill", "service", "rounds"]
USES = {"service": commands.as_service, "rounds": commands.in_rounds}
NOT_RUN = "not run"
VARIANTS = {"faulty": False, "twin": True}
SETS = {
    "all": MISTAKES,
    "seen": [each for each in MISTAKES if each not in UNSEEN],
    "unseen": UNSEEN,
}


def parse_options():
    parser = argparse.ArgumentParser(prog=f"python -m {__package__}", description=__doc__)
    ids = [each.id for each in MISTAKES]
    parser.add_argument("--only", action="append", choices=ids, metavar="ID", help="repeatable")
    parser.add_argument("--set", choices=SETS, default="all")
    parser.add_argument("--variant", choices=VARIANTS, help="default: both")
    parser.add_argument(
        "--mode", action="append", choices=MODES, help="repeatable; default: check and chaos"
    )
    parser.add_argument("--drills", metavar="DRILL,...", help="for the last three modes")
    parser.add_argument("--budget", type=float, metavar="SECONDS", help="of each service")
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="runs at a time")
    parser.add_argument("--seed", type=int, default=7, metavar="N", help="the seed of chaos")
    parser.add_argument("--logs", type=Path, metavar="DIR", help="keep the output of each run here")
    parser.add_argument(
        "--saved", type=Path, metavar="DIR", help="save outcomes here, and use those that are there"
    )
    parser.add_argument(
        "--commands", type=Path, metavar="DIR", help="only print commands, with their files in DIR"
    )
    return parser.parse_args()


def print_commands(mistake, root):
    for variant, is_twin in VARIANTS.items():
        folder = root.resolve() / f"{mistake.id}-{variant}"
        folder.mkdir(parents=True, exist_ok=True)
        uses = {"run --check": commands.as_test}
        if mistake.kind != "job":
            uses["drill"] = commands.as_service
        for name, use in uses.items():
            words = commands.words(use(mistake, folder, is_twin=is_twin))
            print(f"(cd {shlex.quote(str(folder))} && kbroker {name} {shlex.join(words)})")


def recall_or_run(mistake, mode, variant, options):
    if options.saved is None:
        return run(mistake, mode, variant, options)
    path = options.saved / f"{mistake.id}-{variant}-{mode}-{options.drills or 'all'}.json"
    if not path.exists():
        options.saved.mkdir(parents=True, exist_ok=True)
        path.write_text(run(mistake, mode, variant, options).to_json())
    return Outcome.from_json(path.read_text())


def run(mistake, mode, variant, options):
    is_twin = VARIANTS[variant]
    if mode in ("check", "chaos"):
        outcome = checked(mistake, is_twin=is_twin, seed=options.seed if mode == "chaos" else None)
    else:
        use = commands.as_test if mistake.kind == "job" else USES.get(mode, commands.as_test)
        limits = {"drills": options.drills, "budget_s": options.budget}
        outcome = drilled(mistake, use, is_twin=is_twin, **limits)
    if options.logs is not None:
        options.logs.mkdir(parents=True, exist_ok=True)
        (options.logs / f"{mistake.id}-{variant}-{mode}.txt").write_text(outcome.output)
    return outcome


def print_table(mistakes, modes, runs):
    """Print each row as soon as its runs have ended, and then the counts. Return the status."""
    print(f"| application | client | {' | '.join(modes)} | twin |")
    print("|---" * (len(modes) + 3) + "|")
    named = errors = failed = blamed = broken = 0
    for mistake in mistakes:
        faulty, twins = (
            {mode: run.result() for mode, run in runs.get((mistake, variant), {}).items()}
            for variant in VARIANTS
        )
        verdicts = [each.verdict(mistake) for each in faulty.values()] or [NOT_RUN] * len(modes)
        twin = "; ".join(f"{mode}: {each.blame()}" for mode, each in twins.items() if each.blame())
        cells = [mistake.id, mistake.family, *verdicts, twin or ("ok" if twins else NOT_RUN)]
        print(f"| {' | '.join(cells)} |", flush=True)
        is_named = any(each.startswith("named") for each in verdicts)
        named += is_named
        errors += any(each.startswith("named (error") for each in verdicts)
        failed += not is_named and any(each.has_failed for each in faulty.values())
        blamed += bool(twin)
        broken += "check" in faulty and faulty["check"].has_failed
    variants = {variant for _, variant in runs}
    print()
    if "faulty" in variants:
        print(
            f"Of {len(mistakes)}: {named} named ({errors} as an error), {failed} failed"
            f" without being named, {len(mistakes) - named - failed} passed."
        )
    if "twin" in variants:
        print(f"Twins blamed: {blamed} of {len(mistakes)}.")
    return 1 if blamed or broken else 0


def main():
    options = parse_options()
    mistakes = [each for each in SETS[options.set] if not options.only or each.id in options.only]
    if options.commands is not None:
        for mistake in mistakes:
            print_commands(mistake, options.commands)
        return 0
    modes = options.mode or MODES[:2]
    pool = ThreadPoolExecutor(options.jobs)
    try:
        runs = {
            (mistake, variant): {
                mode: pool.submit(recall_or_run, mistake, mode, variant, options) for mode in modes
            }
            for mistake in mistakes
            for variant in ([options.variant] if options.variant else VARIANTS)
        }
        return print_table(mistakes, modes, runs)
    finally:
        pool.shutdown(cancel_futures=True)


if __name__ == "__main__":
    sys.exit(main())
