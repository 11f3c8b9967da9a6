"""Finds an application's mistakes in the requests of its clients. No I/O, and no clock."""
