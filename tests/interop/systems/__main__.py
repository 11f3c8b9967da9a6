"""Drill a correct system, or one with a planted bug.

python -m tests.interop.systems saga --budget 0
python -m tests.interop.systems chain --bug bank  # only the scenario that exposes it, by default
"""

from tests.interop import runner

from .catalogue import BUGS, SYSTEMS, program


def program_of(name, options):
    scenarios = {each.service: each.scenario for each in BUGS if each.system == name}
    if options.bug and options.bug not in scenarios:
        raise SystemExit(f"The services of {name} are {', '.join(scenarios)}.")
    if options.bug and not any(each.startswith(("--only", "--budget")) for each in options.words):
        return program(name, options.bug, only=[scenarios[options.bug]])
    return program(name, options.bug)


if __name__ == "__main__":
    bug = {"--bug": {"default": "", "metavar": "SERVICE", "help": "plant this service's bug"}}
    raise SystemExit(runner.status_of(runner.main(SYSTEMS, program_of, own_options=bug)))
