"""Chooses the faults to try on a service, and confirms the failures that they cause.

A *scenario* is one fault, or a few together, injected at one point in the service's work. A *round*
writes input records and runs one scenario. A *start* is one lifetime of the service on fresh
brokers, and can have many rounds. A *job* is one of the parallel tasks that run scenarios, each
with its own brokers and service.

`drilled.py` runs the stages in order: the baseline run without faults (`baseline_run.py`), the
search over the scenarios (`search.py`), and a check whether records are lost or duplicated even
without a fault (`harm_without_faults.py`).
"""
