"""Replaces `kbroker.secure.dir` with Kafka's keys: every listener becomes SASL_SSL."""

import os
import re
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.common.security.credentials import SCRAM_BY_NAME
from kbroker.config import BrokerConfig
from kbroker.config.checks.roles import meets_others
from kbroker.config.parsers.listeners import inter_broker_listener, listener_names, reachable
from kbroker.security.authentication.sasl.jaas import LoginModule
from kbroker.security.authentication.sasl.modules import LOGIN_MODULES, PLAIN
from kbroker.security.authentication.settings import require_extra

from . import ADMIN, SECURE_DIR, USERS
from .directory import open_directory

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from .directory import Secrets

_PROTOCOL: Final = "SASL_SSL"
_CONFLICTING: Final = re.compile(
    r"(^|\.)(ssl\.(key|trust|client|endpoint)|sasl\.(jaas|enabled|mechanism)|kbroker\.jaas)"
)


def secure_keys(given: Mapping[str, str]) -> dict[str, str]:
    """Return the keys of a secure node, and create its secrets if they do not exist.

    Raises UserError or ConfigError if the given keys are invalid or set up TLS or SASL themselves.
    """
    require_extra("A secure broker", "cryptography", "OpenSSL")
    keys = dict(given)
    directory = os.path.abspath(keys.pop(SECURE_DIR))
    for name in filter(_CONFLICTING.search, keys):
        raise UserError(f"{name} cannot be set: a secure broker sets up TLS and SASL itself.")
    config = BrokerConfig(keys)
    found = open_directory(directory, list(_hosts(config)))
    keys.pop("security.inter.broker.protocol", None)
    for key, entries in (
        ("listeners", config.listeners),
        ("advertised.listeners", config.advertised_listeners),
        ("inter.broker.listener.name", [inter_broker_listener(config)]),
        ("kbroker.ipv6.loopback.listeners", config.kbroker_ipv6_loopback_listeners),
    ):
        if entries:
            keys[key] = ",".join(map(_renamed, entries))
    names = dict.fromkeys(
        (*map(_renamed, listener_names(config)), *config.controller_listener_names)
    )
    return {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "delegation.token.secret.key": found.token_key,
        **keys,
        "super.users": ";".join(filter(None, (f"User:{ADMIN}", keys.get("super.users")))),
        "listener.security.protocol.map": ",".join(f"{name}:{_PROTOCOL}" for name in names),
        "ssl.keystore.type": "PEM",
        "ssl.keystore.key": found.broker,
        "ssl.keystore.certificate.chain": found.broker,
        "ssl.truststore.type": "PEM",
        "ssl.truststore.certificates": found.ca,
        "sasl.enabled.mechanisms": ",".join((*SCRAM_BY_NAME, PLAIN)),
        # SCRAM needs the metadata, which a node gets only after it has logged in.
        "sasl.mechanism.controller.protocol": PLAIN,
        "sasl.mechanism.inter.broker.protocol": PLAIN,
        **{f"listener.name.{name.lower()}.plain.sasl.jaas.config": _jaas(found) for name in names},
        "kbroker.scram.users": ",".join(filter(None, (*_scram(found), config.kbroker_scram_users))),
    }


def _renamed(listener: str) -> str:
    return re.sub(r"(?i)^PLAINTEXT(?=://|$)", _PROTOCOL, listener)


def _hosts(config: BrokerConfig) -> Iterator[str]:
    for entry in (*config.listeners, *(config.advertised_listeners or ())):
        host = entry.partition("://")[2].rpartition(":")[0].strip("[]")
        is_published = entry not in config.listeners or (
            meets_others(config) and not config.advertised_listeners
        )
        if is_published or host not in ("", "0.0.0.0", "::"):
            yield reachable(host)


def _jaas(found: Secrets) -> str:
    users = {f"user_{user}": found.passwords[user] for user in USERS}
    own = {"username": ADMIN, "password": found.passwords[ADMIN]}
    return LoginModule(LOGIN_MODULES[PLAIN], own | users).text()


def _scram(found: Secrets) -> Iterator[str]:
    # With a stored salt, every node derives the same credentials at every start.
    for user in USERS:
        for mechanism in SCRAM_BY_NAME:
            yield f"{mechanism}=[name={user},password={found.passwords[user]},salt={found.salt}]"
