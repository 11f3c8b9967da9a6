"""Apache Kafka's scripts for the image: their options and output, on top of kbroker's client.

Each script has a module with `run(words)`, which returns the exit status or raises UserError.
"""

SCRIPTS = {
    "cub": "cub",
    "kafka-acls": "acls",
    "kafka-broker-api-versions": "broker_api_versions",
    "kafka-cluster": "cluster",
    "kafka-configs": "configs",
    "kafka-console-consumer": "console_consumer",
    "kafka-console-producer": "console_producer",
    "kafka-consumer-groups": "consumer_groups",
    "kafka-storage": "storage",
    "kafka-topics": "topics",
}
