"""The broker: one node, from its listeners and request handlers down to its replicas."""
