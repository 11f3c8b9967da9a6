"""Measures a broker for `--metrics`. `services/web/metrics.py` serves the result."""
