"""The simulated world: its time, disks, network and processes, and the brokers that run in it."""
