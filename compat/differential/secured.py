"""A broker with an authorizer, and the connections of its users.

The scenario's own connections are plaintext, and User:ANONYMOUS is a super user. Other users log in
with PLAIN at a second listener of the broker, or of the controller.

Under `kbroker compat`, the run's login is the super user, and the others are new SCRAM users at the
same listener.
"""

import re
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from kbroker.client.admin.acls import creation_request
from kbroker.common.security.acl import (
    Acl,
    AclOperation,
    AclResource,
    PatternType,
    Permission,
)
from kbroker.compat import login
from kbroker.compat.access import create_user
from kbroker.compat.brokers import HOST, BrokerProcess
from kbroker.compat.kit.ports import free_ports
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.create_acls import CreateAclsResponse
from kbroker.wire.messages.describe_acls import DescribeAclsRequest, DescribeAclsResponse
from kbroker.wire.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse
from kbroker.wire.messages.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from kbroker.wire.schema import fields_of

from .peer import TIMEOUT_S, Peer
from .recording import FOLDER, SETTINGS

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from pathlib import Path

    from kbroker.common.releases.release import Release
    from kbroker.compat.login import Login
    from kbroker.compat.raw import RawClient
    from kbroker.wire.message import Struct


BROKER_LOGIN, CONTROLLER_LOGIN = "LOGIN", "ADMIN"
PASSWORD = "secret"
USERS = tuple(f"user{number}" for number in range(40))
# The scenarios of rights count their users from the start of USERS, and the others from its end.
TOPIC_IDS_USER, QUOTAS_USER, FETCH_SESSION_USER, COMBINED_ACLS_USER = range(-4, 0)
AUTHORIZING = {
    **SETTINGS,
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "super.users": "User:ANONYMOUS",
    "offsets.topic.num.partitions": "1",
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    # Long windows, so that a throttle time hardly depends on when a request arrives.
    "quota.window.size.seconds": "1000",
    "quota.window.num": "2",
}


def secured_broker[B: BrokerProcess](kind: type[B], folder: Path) -> B:
    """Configure kbroker or Apache Kafka for the scenarios in `scenarios/secured`."""
    names = ("PLAINTEXT", BROKER_LOGIN, "CONTROLLER", CONTROLLER_LOGIN)
    ports = free_ports(len(names))
    listeners = [f"{name}://{HOST}:{port}" for name, port in zip(names, ports, strict=True)]
    users = " ".join(f'user_{user}="{PASSWORD}"' for user in USERS)
    jaas = f"org.apache.kafka.common.security.plain.PlainLoginModule required {users};"
    broker = kind(
        folder,
        {
            **AUTHORIZING,
            "listeners": ",".join(listeners),
            "advertised.listeners": ",".join(listeners[:2]),
            "controller.listener.names": ",".join(names[2:]),
            "controller.quorum.voters": f"1@{HOST}:{ports[2]}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,"
            f"{BROKER_LOGIN}:SASL_PLAINTEXT,{CONTROLLER_LOGIN}:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms": "PLAIN",
            f"listener.name.{BROKER_LOGIN.lower()}.plain.sasl.jaas.config": jaas,
            f"listener.name.{CONTROLLER_LOGIN.lower()}.plain.sasl.jaas.config": jaas,
        },
    )
    broker.port = ports[0]
    return broker


def recorded_secured(release: Release) -> Path:
    return FOLDER / f"apache-kafka-{release.version}-secured.json.zst"


def listener_port(listeners: str, name: str) -> int:
    return int(re.findall(rf"{name}://[^:]*:(\d+)", listeners)[0])


def is_foreign() -> bool:
    """Return whether the broker is someone else's, and not from `secured_broker`."""
    return login.chosen() is not None


def user_name(peer: Peer, number: int) -> str:
    """Return the name of a user for one scenario. Each scenario has its own `number`."""
    return peer.name("user") if is_foreign() else USERS[number]


@dataclass
class User(Peer):
    """A peer whose connections log in. Its steps go into the transcript of the scenario's peer."""

    user: str = ""
    own_login: Login | None = None  # on a foreign broker

    @classmethod
    def of(cls, peer: Peer, user: str, listener: str = BROKER_LOGIN) -> User:
        """Return a user. Without a name, its connections do not log in."""
        made = cls(
            peer.host,
            peer.port,
            peer.versions,
            peer.prefix,
            peer.now_ms,
            user=user,
            connector=peer.connector,
        )
        made.transcript, made.history = peer.transcript, peer.history
        if admin := login.chosen():
            made.served = peer.served
            made.own_login = (
                create_user(peer.connector, peer.host, peer.port, user)
                if user
                else admin.without_sasl()
            )
            return made
        resource = {
            "resource_type": ResourceType.BROKER,
            "resource_name": "1",
            "configuration_keys": ["listeners"],
        }
        request = build(DescribeConfigsRequest, 4, {"resources": [resource]})
        (config,) = peer.quietly(request, 4, DescribeConfigsResponse).results[0].configs
        made.port = listener_port(config.value or "", listener)
        return made

    def _client(self, connection: str) -> RawClient:
        if connection not in self._clients:
            client = self.connector.connect(self.host, self.port, TIMEOUT_S, login=self.own_login)
            self._clients[connection] = client
            if self.user and not self.own_login:
                client.ask(SaslHandshakeRequest(mechanism="PLAIN"), 1, SaslHandshakeResponse)
                token = SaslAuthenticateRequest(auth_bytes=f"\0{self.user}\0{PASSWORD}".encode())
                assert not client.ask(token, 2, SaslAuthenticateResponse).error_code
        return self._clients[connection]


def build(struct: type[Struct], version: int, values: Mapping[str, Any]) -> Any:
    """Build a message from nested dicts. Keys that are no field at that version are ignored."""
    made = struct()
    for field in fields_of(struct):
        if field.name not in values or version not in field.versions:
            continue
        value = values[field.name]
        if value is None and version not in field.nullable:
            continue
        if value is not None and not isinstance(field.element, str):
            parts = [
                build(field.element, version, each)
                for each in (value if field.is_array else [value])
            ]
            value = parts if field.is_array else parts[0]
        setattr(made, field.name, value)
    return made


def acl_filter(**values: Any) -> dict[str, Any]:
    """Return the fields of a filter that selects everything, except as `values` say."""
    return {
        **dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter")),
        **dict.fromkeys(
            ("resource_type_filter", "pattern_type_filter", "operation", "permission_type"), 1
        ),
        **values,
    }


def add_acls(peer: Peer, acls: Iterable[Acl]) -> None:
    """Create ACLs, and wait until the broker enforces them."""
    created = peer.quietly(creation_request(acls), 3, CreateAclsResponse)
    assert not any(result.error_code for result in created.results), created
    await_metadata(peer)


def marker_acl(name: str) -> Acl:
    """Return an ACL without any effect, for a user and a topic that do not exist."""
    topic = AclResource.TOPIC, name, PatternType.LITERAL
    return Acl(*topic, f"User:{name}", "*", AclOperation.ALL, Permission.DENY)


def await_metadata(peer: Peer) -> None:
    """Wait until the broker has applied every change so far. Apache Kafka responds before that."""
    for _ in range(2):  # the second marker shows that all of the first one's batch is applied
        name = peer.name(f"marker-{time.monotonic_ns()}")
        peer.quietly(creation_request([marker_acl(name)]), 3, CreateAclsResponse)
        request = build(DescribeAclsRequest, 3, acl_filter(resource_name_filter=name))
        peer.until(request, 3, DescribeAclsResponse, lambda response: bool(response.resources))
