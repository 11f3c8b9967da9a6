"""Code for the container image: its start, and Kafka's scripts."""
