"""Judges a service's results under faults by comparing them with a run without faults. No I/O.

`inputs.py` has all that the judge is given, and `rounds.py` takes each scenario through four steps:

1. `compare/` finds how the results differ from those of the baseline run, which has no faults.
2. `attribute/` divides the differences among the services, and names each problem, such as a loss.
3. `grade/` looks up the severity of each problem in one table.
4. `explain/` writes the finding: its message, the timeline of one record, and the likely bug.

`baseline/` judges the baseline run itself, which becomes the reference for all scenarios.

The section "Drills" of docs/internals/architecture.md defines the terms, such as round, page and
trace.
"""
