"""Chooses how many parallel jobs, each with its own brokers and service, a drill uses."""
