"""Apache Kafka's scripts without Java: their options and output, on top of kbroker's client.

Each script has a module with `run(words)`, which returns the exit status or raises UserError.
"""

SCRIPTS = {
    "cub": "cub",
    "dub": "dub",
    "kafka-acls": "acls",
    "kafka-broker-api-versions": "broker_api_versions",
    "kafka-cluster": "cluster",
    "kafka-configs": "configs",
    "kafka-console-consumer": "console_consumer",
    "kafka-console-producer": "console_producer",
    "kafka-consumer-groups": "consumer_groups",
    "kafka-delete-records": "delete_records",
    "kafka-get-offsets": "get_offsets",
    "kafka-metadata-quorum": "metadata_quorum",
    "kafka-run-class": "run_class",
    "kafka-server-stop": "server_stop",
    "kafka-storage": "storage",
    "kafka-topics": "topics",
    "ub": "ub",
}

_FROM_KAFKA = "Run it from Apache Kafka's image or distribution, with this broker's address."
_NO_ZOOKEEPER = "kbroker does not use ZooKeeper, so leave this step out."
# The other scripts of the images that ours replaces, each with what to use instead.
NOT_INCLUDED = {
    **dict.fromkeys(
        (
            *("connect-distributed", "connect-internal-topics", "connect-mirror-maker"),
            *("connect-plugin-path", "connect-standalone", "kafka-console-share-consumer"),
            *("kafka-consumer-perf-test", "kafka-delegation-tokens", "kafka-e2e-latency"),
            *("kafka-mirror-maker", "kafka-producer-perf-test", "kafka-reassign-partitions"),
            *("kafka-replica-verification", "kafka-share-consumer-perf-test"),
            *("kafka-streams-application-reset", "kafka-streams-groups", "kafka-share-groups"),
            *("kafka-verifiable-consumer", "kafka-verifiable-producer"),
            *("kafka-verifiable-share-consumer", "trogdor"),
        ),
        _FROM_KAFKA,
    ),
    **dict.fromkeys(
        ("zookeeper-security-migration", "zookeeper-server-stop", "zookeeper-shell"), _NO_ZOOKEEPER
    ),
    **dict.fromkeys(
        ("kafka-rest-run-class", "kafka-rest-start", "kafka-rest-stop", "kafka-rest-stop-service"),
        "Run Confluent's REST Proxy in a container of its own.",
    ),
    "broker-list": "Use `kafka-cluster list-endpoints`.",
    "create-topics": "The broker creates the topics of KAFKA_CREATE_TOPICS itself.",
    "kafka-client-metrics": "Use `kafka-configs --entity-type client-metrics`.",
    "kafka-dump-log": "Use `kbroker dump`.",
    "kafka-features": "Use `kbroker cluster features`.",
    "kafka-groups": "Use `kbroker groups list`.",
    "kafka-jmx": "There is no JMX. Set KBROKER_METRICS=true for Prometheus metrics.",
    "kafka-leader-election": "Use `kbroker cluster elect-leaders`.",
    "kafka-log-dirs": "Use `kbroker log-dirs`.",
    "kafka-metadata-shell": "Use `kbroker dump` on the files of the metadata log.",
    "kafka-preferred-replica-election": "Use `kbroker cluster elect-leaders`.",
    "kafka-transactions": "Use `kbroker transactions`.",
}
