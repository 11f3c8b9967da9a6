"""Runs an application through one fault after another, and reports what each did to it.

`runner.py` is the entry, for the command and for `function.py`. A test suite goes to `suite/`, and
a service to `search/drilled.py`. There, `search/baseline_run.py` learns the service's profile and
right results, from which `plan/` derives scenarios. `run/` runs each scenario as a round, whose
events go to the log in `events/`. `judge/` gives a verdict on each round, `report_building/` sums
up the verdicts, and `reports/` writes them down. `faults/` defines what can happen.
"""
