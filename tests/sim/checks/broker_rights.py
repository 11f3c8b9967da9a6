"""An authorizer under which brokers have only ClusterAction, as docs/internals/fidelity.md asks.

Brokers log in to each other on a listener of their own. Clients and the controllers' listener stay
anonymous, and that user is a super user: a broker must register before any ACL can exist.
"""

import logging
from contextlib import contextmanager
from typing import TYPE_CHECKING

from kbroker.client.admin.acls import creation_request
from kbroker.common.security.acl import (
    CLUSTER_NAME,
    Acl,
    AclOperation,
    AclResource,
    PatternType,
    Permission,
)
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER
from kbroker.wire.messages.create_acls import CreateAclsResponse

from .model import Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.sim.simulator.cluster import Node, SimCluster

    from .model import Model

USER = "broker"
PORT = 9094
JAAS = (
    "org.apache.kafka.common.security.plain.PlainLoginModule required "
    f'username="{USER}" password="secret" user_{USER}="secret";'
)


def with_authorizer(settings: dict[str, str], node: str) -> dict[str, str]:
    """Return the settings of the node with this host name, with the authorizer and the login."""
    protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,BROKERS:SASL_PLAINTEXT"
    return settings | {
        "authorizer.class.name": STANDARD_AUTHORIZER,
        "super.users": "User:ANONYMOUS",
        "listeners": f"{settings['listeners']},BROKERS://{node}:{PORT}",
        "listener.security.protocol.map": protocols,
        "inter.broker.listener.name": "BROKERS",
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "listener.name.brokers.plain.sasl.jaas.config": JAAS,
    }


async def allow_cluster_action(cluster: SimCluster) -> None:
    """Create the brokers' only ACL. Call it before the first topic is created."""
    acl = Acl(
        *(AclResource.CLUSTER, CLUSTER_NAME, PatternType.LITERAL, f"User:{USER}", "*"),
        *(AclOperation.CLUSTER_ACTION, Permission.ALLOW),
    )
    async with cluster.client() as client:
        (result,) = (await client.ask_any(creation_request([acl]), CreateAclsResponse)).results
    assert not result.error_code, result


@contextmanager
def checking_denials(cluster: SimCluster, model: Model) -> Iterator[None]:
    """Raise Violation after the block if a broker was denied any right but ClusterAction.

    A broker may retry a denied request in silence. ClusterAction itself is denied by a node that
    has yet to load the ACL.
    """
    denials: list[str] = []

    def note(record: logging.LogRecord) -> None:
        message = record.getMessage()
        if message.startswith("denied") and AclOperation.CLUSTER_ACTION.name not in message:
            denials.append(message)

    handler, logger = logging.Handler(), logging.getLogger("kbroker.authorizer")
    handler.emit, level = note, logger.level
    logger.addHandler(handler)
    logger.setLevel(logging.INFO)
    try:
        yield
    finally:
        logger.removeHandler(handler)
        logger.setLevel(level)
        if denials:  # it is the likely cause of any other failure
            raise Violation(f"a broker was {denials[0]}")
    asked = sum(map(_has_authorized_a_broker, cluster.nodes))
    model.count("a broker needs only ClusterAction", times=asked)


def _has_authorized_a_broker(node: Node) -> bool:
    authorizer = node.authorizer
    return authorizer is not None and any(name == USER for name, *_ in authorizer._clients)
