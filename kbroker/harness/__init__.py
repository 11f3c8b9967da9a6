"""Drives and watches a broker in tests: the test operations, chaos and the checker."""
