"""The image's side of kbroker: other images' variables, the start, and Kafka's scripts."""
