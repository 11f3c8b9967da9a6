"""Owns Kafka's protocol: converts between bytes and typed messages, without I/O or a clock.

`generate.py` writes `messages/` and `records/` from Apache Kafka's definitions. `codec.py` encodes
and decodes them.
"""
