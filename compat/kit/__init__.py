"""Helpers that the suite shares with kbroker's own tests: waits, ports, batches and requests."""
