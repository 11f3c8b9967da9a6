"""Helpers for kbroker's own tests. Those that the suite needs too are in `kbroker.compat.kit`."""
