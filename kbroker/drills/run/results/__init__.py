"""Reads what the services have produced: records, the lines of --results, and Kafka's errors."""
