"""Owns `kbroker spread`, which copies a topic's backlog to a topic with more partitions."""
