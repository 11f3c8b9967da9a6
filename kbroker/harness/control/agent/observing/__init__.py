"""Turns the requests of clients into events for the checker. Imported only with --check."""
