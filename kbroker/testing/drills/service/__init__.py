"""Drills a service without any test: it searches for a trouble that changes the results.

`drilled.py` is the entry. `run/calm.py` learns the service's profile and right results, from which
`plan/` derives cells. `run/search.py` has them played as rounds on a running service, whose events
go to the log in `events/`. `judge/` compares each round with the calm run, and `explain/` tells how
a record came to harm. The troubles are defined in `kbroker/harness/control/drills/troubles/`.
"""
