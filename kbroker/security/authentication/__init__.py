"""TLS and SASL, built from Kafka's configuration keys, for listeners and for our own clients.

A node whose listeners are all PLAINTEXT imports nothing of this package.
"""
