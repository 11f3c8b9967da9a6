"""Behaviours that brokers imitating Kafka often get wrong, tested request by request.

Each module covers a problem that client authors have met on other brokers. The expected responses
are Apache Kafka's.
"""
