"""Injects one fault after another into an application, and reports what each did to it.

`runner.py` is the entry, for the command and for `function.py`. A test suite goes to `suite/`, and
a service to `search/drilled.py`. There, `search/baseline_run.py` learns how the service behaves and
what it writes without faults, from which `plan/` derives scenarios. `run/` runs each scenario as a
round, whose events go to the log in `events/`. `judge/` gives a verdict on each round,
`report_building/` sums up the verdicts, and `reports/` formats them. `faults/` defines what can
happen.
"""
