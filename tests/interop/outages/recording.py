"""The faults that each worker had on Apache Kafka, as a file with a line for each."""

from pathlib import Path

PATH = Path(__file__).parent / "apache-kafka.txt"
HEADER = """\
# What went wrong on Apache Kafka {version}. `python -m tests.interop.outages` writes this file.
# A line has the state, the library, the application, its phase, and its faults in any recorded run.
"""


def read_recording():
    """Return the faults by state and by the worker's name."""
    states = {}
    for line in PATH.read_text().splitlines():
        if not line.startswith("#"):
            state, *words = line.split()
            states.setdefault(state, {})[" ".join(words[:3])] = set(words[3:]) - {"ok"}
    return states


def write_recording(states, version):
    lines = [
        "{:17} {:13} {:10} {:9} {}\n".format(state, *name.split(), " ".join(sorted(faults)) or "ok")
        for state, workers in sorted(states.items())
        for name, faults in workers.items()
    ]
    PATH.write_text(HEADER.format(version=version) + "".join(lines))
