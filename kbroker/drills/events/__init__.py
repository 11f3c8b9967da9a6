"""Records and summarizes the events of a service during a drill. It does no I/O."""
