"""`kbroker compat`: run the suite against a broker, and report how it differs from Apache Kafka."""
