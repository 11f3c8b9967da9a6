"""Scenarios for three brokers, sent to broker 1, which is not the active controller."""
