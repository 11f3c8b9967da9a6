"""The checker, which finds an application's mistakes in the Kafka requests that it sends.

This package does no I/O and reads no clock.
"""
