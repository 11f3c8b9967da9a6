"""Raw connections to a broker that the test has started itself, and so may do anything to."""

from kbroker.compat.raw import TIMEOUT_S, Connector, RawClient


def connect_unguarded(host: str, port: int, timeout_s: float = TIMEOUT_S) -> RawClient:
    return Connector(guard=None).connect(host, port, timeout_s)
