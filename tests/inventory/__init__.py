"""The errors of Kafka's responses, each with the faults of drills that cause it."""
