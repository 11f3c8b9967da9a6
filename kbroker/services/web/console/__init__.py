"""The web console: static files for the browser, and the calls that they make.

Each call is a function whose signature `control.schema.Operation` checks. It reaches Kafka only
through `kbroker.client`, and a registry only through its REST API. The server keeps no state
between calls.
"""
