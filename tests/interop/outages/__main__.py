"""Record Apache Kafka's outcomes again: `python -m tests.interop.outages [STATE...]`."""

import argparse
import tempfile
from pathlib import Path

from kbroker.compat import apache

from .outage import Hold, run_outage
from .recording import read_recording, write_recording
from .states import STATES
from .workers import LIBRARIES

# Less patient than the tests, so that a worker which only just catches up is recorded as stalled.
HOLD = Hold(patience_s=30)


def record(state, runs):
    """Return the faults that each worker has in any of the runs."""
    faults = {}
    for _ in range(runs):
        with tempfile.TemporaryDirectory() as folder:
            outcomes = run_outage(STATES[state], Path(folder), LIBRARIES, HOLD, is_ours=False)
        for name, outcome in outcomes.items():
            faults.setdefault(name, set()).update(outcome.faults)
            print(state, name, outcome, flush=True)
    return faults


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("states", nargs="*", metavar="STATE", help=f"of {', '.join(STATES)}")
    parser.add_argument("--runs", type=int, default=2, help="of each state (default: 2)")
    arguments = parser.parse_args()
    if unknown := set(arguments.states) - STATES.keys():
        parser.error(f"there is no state {min(unknown)}")
    for state in arguments.states or STATES:
        faults = record(state, arguments.runs)
        write_recording(read_recording() | {state: faults}, apache.chosen().version)


if __name__ == "__main__":
    main()
