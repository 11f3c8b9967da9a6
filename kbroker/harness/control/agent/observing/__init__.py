"""Turns the requests of clients into the events of `kbroker.check`. Imported only with --check."""
