"""Triggers: plans that say which requests of clients to hit, and what happens at them.

`steps.py` has their terms, `aim.py` chooses the requests, and `firing.py` hits them on a hub.
"""
