"""The errors of Kafka's responses, each with the troubles of drills that cause it."""
