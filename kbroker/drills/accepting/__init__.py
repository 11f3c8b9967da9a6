"""Handles the failures that a team has accepted with `[[accept]]`. It does no I/O.

`tables.py` reads and writes the entries, and `matching.py` decides which findings they cover.
`suggesting.py` proposes entries for new failures, and `rechecking.py` tells when one is fixed.
`ids.py` has the ids that an entry can name.
"""
