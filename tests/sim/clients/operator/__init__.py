"""An operator, who changes topics, groups and the cluster while the other clients work."""
