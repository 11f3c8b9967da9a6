"""A cluster on this machine, each of its nodes a process: for `kbroker cluster start` and `run`."""
