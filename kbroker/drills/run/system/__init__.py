"""Starts the brokers and all services, gives them input, and follows their progress."""
