"""Operations for tests: faults, a clock, waits, snapshots and a journal of requests.

A `Hub` holds the cluster-wide test state and carries out the operations, each of which is
one function in `operations/`. Beside each broker runs an `Agent` (`agent/`), which does for the hub
what Kafka's protocol cannot. The hub of a single broker shares its event loop. The hub of a cluster
runs outside the nodes, so that it outlives them.
"""
