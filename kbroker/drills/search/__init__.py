"""Chooses the faults to try on a service, and confirms the failures that they cause.

A *scenario* is one fault, or a few together, at one moment of the service's work. A *round*
writes a copy of the seed records and runs one scenario. A *start* is one run of the service on
fresh brokers, and can have many rounds. A *job* is one of the tasks that make starts side by side.

`drilled.py` leads through the stages: the baseline run without faults (`baseline_run.py`), the
search over the scenarios (`search.py`), and a check whether any harm also comes without a fault
(`harm_without_faults.py`).
"""
