"""Streams groups (KIP-1071): the coordinator assigns the tasks of a Kafka Streams application.

`layout` derives tasks and internal topics from the topology, `assignor` distributes the tasks, and
`reconciliation` moves each member to its share. `rules` runs these steps for a heartbeat.
"""
