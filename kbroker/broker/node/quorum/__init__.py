"""Owns a node's part in the quorum: as an observer, or as a controller with its listeners."""
