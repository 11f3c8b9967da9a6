"""Turns the verdicts on a service's rounds into the data that reports show. It does no I/O."""
