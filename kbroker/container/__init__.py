"""Code for the container image: its start, Kafka's scripts, and other images' variables."""
