"""Drills a service without any test: it searches for a trouble that changes the results.

`drilled.py` is the entry. `calm.py` learns the service's habits and right results, from which
`planning.py` derives cells. `search.py` has them played as rounds (`rounds.py`) on a running
service (`session.py`). `ledger.py`, `baseline.py` and `verdict.py` judge each round, and
`confirming.py` repeats a failure. Planning and judging do no I/O.
"""
