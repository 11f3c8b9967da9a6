"""Owns the faults that drills inject into services and test suites. Nothing here does I/O.

`definitions/` defines each fault once, as a `Fault` (`fault.py`). A definition says when the fault
can begin (`moments.py`), which behaviour of the service it requires (`profile.py`), what it does
(through `context.py`), and which events confirm that it happened (`events.py`). `sizes.py` has its
numeric parameters, such as a duration. `scenarios.py` combines faults into scenarios and checks
that a combination is legal. `names.py` parses the name of a scenario.
"""
