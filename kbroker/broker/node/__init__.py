"""Owns the assembly, the start and the stop of one node, like Kafka's KafkaRaftServer.

`broker.py` is the entry, and `assembly.py` creates the parts. While the node runs,
`registration.py` sends its heartbeats, and `publisher.py` makes it match the cluster's metadata.
"""
