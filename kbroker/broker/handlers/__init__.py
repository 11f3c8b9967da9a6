"""Owns the handling of requests: one module for each API, named after it.

A module has `handle`, a plain or `async` function for the response, and `refuse`, which builds
the one for an error. `apis.py` imports it at its first use. Shared code is in `requests/`.
"""
