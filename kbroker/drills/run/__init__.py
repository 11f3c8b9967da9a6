"""Runs the brokers, the links and the service, and plays rounds on them."""
