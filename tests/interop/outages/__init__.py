"""Stock clients on three nodes of kbroker and of Apache Kafka, in the same unhealthy states."""

# needs: java go node tmpfs
