"""Drives and watches a broker in tests: test operations, fault injection and client checks."""
