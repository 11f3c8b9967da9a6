"""Triggers: rules that select client requests, and inject faults or run actions when they arrive.

`steps.py` defines triggers and their actions, `aim.py` chooses the requests, and `firing.py` runs
the actions.
"""
