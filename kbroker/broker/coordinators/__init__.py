"""Coordinators keep state in an internal topic and serve the partitions that this broker leads.

`runtime/` is shared. Each other package has one kind of state machine, and a `coordinator.py` that
offers it to handlers.
"""
