"""Owns a broker's replicas: their leadership, high watermarks, followers and waiting requests.

It corresponds to Kafka's Partition, ReplicaManager and FetchSession. `table.py` has all replicas,
and `partition.py` one of them.
"""
