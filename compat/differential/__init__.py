"""Sends the same requests to two brokers, and compares every field of their responses.

compat/README.md has the commands. Topics and groups get names that no one else has. A step to which
neither broker responds in time counts as a difference, unless the scenario expects silence.

- `scenarios/`: the requests, in a module for each family of APIs. A scenario is a function that
  talks to one broker. It runs once for each broker, at the same time.
- `normal.py`: the fields in which two equal brokers may differ (ids, ports, times), with reasons.
- `choices.py`: kbroker's intended differences, which docs/differences.md and fidelity.md explain.
- `recording.py`: a broker's responses in a file. `recorded/` has those of each release.
- `report.py`: the result for a terminal, as JSON and as a page.
"""
