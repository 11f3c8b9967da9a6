"""The faults that drills cause, for services and for test suites. Nothing here does I/O.

`definitions/` has each fault once, as a `Fault` (`fault.py`). A definition is written in the
terms of the other modules: where it applies (`moments.py`), what it needs of a service
(`profile.py`), what its action can do (`context.py`), and what shows that it happened
(`events.py`). `sizes.py` says how large it can be. `scenarios.py` puts faults together, and says
which lists of them are legal. `names.py` finds a scenario by its name.
"""
