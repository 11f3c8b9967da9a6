"""Replicated topics on clusters of real processes, while nodes fail and partitions move."""

# needs: java namespaces
