"""Apache Kafka's scripts for the image: their options and output, on top of kbroker's client.

Each script has a module with `run(words)`, which returns the exit status or raises UserError.
"""

SCRIPTS = {
    "kafka-storage": "storage",
    "kafka-topics": "topics",
}
