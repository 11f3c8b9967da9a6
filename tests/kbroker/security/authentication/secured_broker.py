"""Certificates, settings and a simulated broker for the tests of authentication."""

import json
from contextlib import asynccontextmanager
from functools import cache

import jwt
from cryptography.hazmat.primitives.asymmetric import ec

from kbroker.client.connection import Connection
from kbroker.client.security import secured
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.security.authentication.sasl.jaas import LoginModule
from kbroker.security.authentication.sasl.modules import LOGIN_MODULES
from kbroker.security.authentication.sides import client_security
from kbroker.security.authentication.tls.authority import Authority
from kbroker.wire.messages.create_delegation_token import (
    CreateDelegationTokenRequest,
    CreateDelegationTokenResponse,
)
from tests.kbroker.broker.context import TrioClock
from tests.sim.simulator.broker import Caller, Machine

PASSWORD = "open sesame"
SCRAM = "SCRAM-SHA-256"
MECHANISMS = tuple(LOGIN_MODULES)
ADDRESS = ("broker", 9092)
UNSECURED_HANDLER = (
    "org.apache.kafka.common.security.oauthbearer.internals.unsecured."
    "OAuthBearerUnsecuredValidatorCallbackHandler"
)
CA = Authority()
TRUST = {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": CA.certificate}


def identity(subject, hosts=(), authority=CA):
    pem = authority.issue(subject, hosts)
    return {"ssl.keystore.key": pem, "ssl.keystore.certificate.chain": pem}


def jaas(mechanism, **options):
    return LoginModule(LOGIN_MODULES[mechanism], options).text()


def login(mechanism, user="alice", password=PASSWORD, **options):
    """Return a client's SASL properties."""
    if mechanism == "OAUTHBEARER":
        options["unsecuredLoginStringClaim_sub"] = user
    else:
        options |= {"username": user, "password": password}
    return {"sasl.mechanism": mechanism, "sasl.jaas.config": jaas(mechanism, **options)}


def broker_keys(protocol):
    return {
        "listeners": "IN://broker:9092",
        "inter.broker.listener.name": "IN",
        "listener.security.protocol.map": f"IN:{protocol}",
        "sasl.enabled.mechanisms": ",".join(MECHANISMS),
        "listener.name.in.plain.sasl.jaas.config": jaas(
            "PLAIN", user_alice=PASSWORD, user_bob=PASSWORD
        ),
        "listener.name.in.oauthbearer.sasl.jaas.config": jaas(
            "OAUTHBEARER", unsecuredValidatorPrincipalClaimName="sub"
        ),
        "kbroker.scram.users": f"{SCRAM}=[name=alice,password={PASSWORD}]",
        "delegation.token.secret.key": "token sesame",
        **identity("CN=broker", ["broker"]),
        **TRUST,
    }


class SecuredBroker:
    def __init__(self, machine, protocol):
        self.machine = machine
        self.protocol = protocol
        self.clock = TrioClock()

    def connect(self, properties=None):
        properties = {"security.protocol": self.protocol, **TRUST, **(properties or {})}
        return secured(self.machine.network.open_stream, client_security(properties, self.clock))

    async def open(self, properties=None):
        """Return a connection of our own client, which has logged in."""
        return await Connection.open(*ADDRESS, self.connect(properties))

    async def raw(self):
        """Return a caller that has not logged in."""
        protocol = self.protocol.removeprefix("SASL_")
        return Caller(await self.connect({"security.protocol": protocol})(*ADDRESS))

    async def name(self, properties=None):
        return await principal_name(await self.open(properties))


@asynccontextmanager
async def running(protocol, settings=None, machine=None):
    rig = SecuredBroker(machine or Machine(), protocol)
    keys = {k: v for k, v in (broker_keys(protocol) | (settings or {})).items() if v is not None}
    async with rig.machine.broker(TopicSpec("t", 1), settings=keys, clock=rig.clock) as unused:
        await unused.stream.aclose()
        yield rig


async def principal_name(connection):
    """Ask the broker who the client is: even a refusal to create a token says so."""
    response = await connection.ask(CreateDelegationTokenRequest(), CreateDelegationTokenResponse)
    return response.token_requester_principal_name


@cache
def signing_key(name):
    return ec.generate_private_key(ec.SECP256R1())


def jwks(name="first"):
    public = jwt.algorithms.ECAlgorithm.to_jwk(signing_key(name).public_key(), as_dict=True)
    return json.dumps({"keys": [{**public, "kid": name}]})


def claims(now_s, **changes):
    usual = {"sub": "alice", "iss": "issuer", "aud": "kafka", "iat": now_s, "exp": now_s + 3600}
    return {name: value for name, value in (usual | changes).items() if value is not None}


def signed(content, key="first", key_id="first"):
    return signed_with(content, signing_key(key), "ES256", {"kid": key_id})


def signed_with(content, private_key, algorithm, headers=None):
    members = jwt.get_algorithm_by_name(algorithm).to_jwk(private_key, as_dict=True)
    return jwt.encode(content, jwt.PyJWK(members, algorithm), algorithm, headers)


def node_settings(node_id, controller_protocol, password=PASSWORD):
    """Node 1 is broker and controller, and node 2 is a broker."""
    host = f"node{node_id}"
    own = {"username": "alice", "password": password}
    return (
        broker_keys("SASL_SSL")
        | identity(f"CN={host}", [host])
        | {
            "process.roles": "broker,controller" if node_id == 1 else "broker",
            "listeners": f"IN://{host}:9092" + (",CONTROLLER://node1:9093" if node_id == 1 else ""),
            "controller.quorum.voters": "1@node1:9093",
            "listener.security.protocol.map": f"IN:SASL_SSL,CONTROLLER:{controller_protocol}",
            "sasl.enabled.mechanisms": f"PLAIN,{SCRAM}",
            "sasl.mechanism.controller.protocol": "PLAIN",
            "sasl.mechanism.inter.broker.protocol": SCRAM,
            "listener.name.controller.plain.sasl.jaas.config": jaas(
                "PLAIN", **own, user_alice=PASSWORD
            ),
            "listener.name.in.scram-sha-256.sasl.jaas.config": jaas(SCRAM, **own),
            "ssl.client.auth": "required",
            "connections.max.reauth.ms": "3000",
            "replica.lag.time.max.ms": "3000",
        }
    )
