"""Records and summarizes the events of a service during a drill."""
