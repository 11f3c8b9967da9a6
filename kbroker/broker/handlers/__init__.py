"""Owns the handling of requests: one module for each API, named after it.

A module has `handle`, which returns the response or a wait for it, and `refuse`, which builds the
response for an error. `apis.py` imports it at its first use. Shared code is in `requests/`.
"""
