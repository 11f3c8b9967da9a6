"""Owns a node's incoming connections, like Kafka's SocketServer.

A request goes from `readiness.py` through `connection.py`, `dispatch.py` and `route.py` to its
handler. A response that must wait is kept in `purgatory.py`.
"""
