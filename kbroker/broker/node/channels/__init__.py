"""Owns a node's connections to other brokers, to the active controller and within the quorum."""
