"""Runs a broker or a cluster on this machine, for the commands and for `kbroker.testing`."""
