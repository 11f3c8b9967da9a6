"""Small modules that several parts need, and the data of each Apache Kafka release."""
