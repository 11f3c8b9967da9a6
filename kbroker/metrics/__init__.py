"""Measures a broker for `--metrics`. `kbroker.web.metrics` serves the result to Prometheus."""
