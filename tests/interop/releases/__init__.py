"""Extract the facts of each Apache Kafka release from its jars into `kbroker/common/releases`."""

# needs: java
