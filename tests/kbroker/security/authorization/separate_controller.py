"""Settings for a controller with an authorizer and a broker on another node."""

from tests.kbroker.broker.node.several import brokers_of
from tests.kbroker.security.authorization.authorizing_broker import (
    AUTHORIZING,
    LOGIN_PORT,
)


def settings(node_id):
    """Only the controller has an authorizer, so only a forwarded principal can be refused."""
    keys = {**brokers_of(1)(node_id), **AUTHORIZING}
    if node_id == 1:
        listeners = f"CONTROLLER://node1:9093,IN://node1:{LOGIN_PORT}"
        return {**keys, "listeners": listeners, "controller.listener.names": "CONTROLLER,IN"}
    listeners = f"PLAINTEXT://node2:9092,IN://node2:{LOGIN_PORT}"
    return {**keys, "listeners": listeners, "authorizer.class.name": ""}
