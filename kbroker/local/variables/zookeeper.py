"""Turns the keys of a broker that used ZooKeeper into those of a KRaft node.

ZooKeeper is never contacted. A broker runs alone unless controller.quorum.voters is added, and
everything else that a member of a quorum needs is derived from that key. Without it, a
broker whose keys show that it is one of several is refused.
"""

import logging
import re
import socket
from typing import TYPE_CHECKING, Final

from kbroker.config import BrokerConfig, ConfigError
from kbroker.config.definition.fixed import SUPER_USERS
from kbroker.config.definition.values import java_integer
from kbroker.config.files.listener_texts import (
    PROTOCOL_MAP,
    VOTERS,
    controller_name,
    entries,
    host_of,
    inter_broker_name,
    keys_for_copy,
    name_of,
    protocols_in_use,
)
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER

if TYPE_CHECKING:
    from collections.abc import Mapping

_AUTHORIZERS: Final = (
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
)
_ADDRESS_KEYS: Final = ("host.name", "port", "advertised.host.name", "advertised.port")
_OFFSETS_REPLICAS: Final = "offsets.topic.replication.factor"
# Above 1, these keep a single broker from having groups, new topics or writes with acks=all.
_REPLICA_COUNTS: Final = (_OFFSETS_REPLICAS, "default.replication.factor", "min.insync.replicas")
# Brokers on one machine need a published port each. These are usual for the first and the second.
_FIRST_PORTS: Final = ("9092", "19092", "29092")
_SECOND_PORTS: Final = ("9093", "19093", "29093", "39092")
_HOW_TO_JOIN: Final = (
    "To form one cluster, give every broker the same variable with the id and host of each and an "
    "unused port, such as "
    "KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka1:29999,2@kafka2:29999,3@kafka3:29999"
)

log = logging.getLogger("kbroker")


def with_listeners(keys: Mapping[str, str]) -> dict[str, str]:
    """Replace the keys that came before `listeners` and `advertised.listeners` with those."""
    host, port, advertised_host, advertised_port = (keys.get(k, "").strip() for k in _ADDRESS_KEYS)
    if "advertised.listeners" in keys or not (host or port or advertised_host or advertised_port):
        return dict(keys)
    found = {key: text for key, text in keys.items() if key not in _ADDRESS_KEYS}
    listeners = entries(found.setdefault("listeners", f"PLAINTEXT://{host}:{port or 9092}"))
    if list(map(name_of, listeners)) != ["PLAINTEXT"]:
        return dict(keys)
    if advertised_host or advertised_port:
        own_host = host_of(listeners[0]).replace("0.0.0.0", "").replace("[::]", "")
        port = advertised_port or listeners[0].rpartition(":")[2]
        found["advertised.listeners"] = f"PLAINTEXT://{advertised_host or own_host}:{port}"
    return found


def without_zookeeper(given: Mapping[str, str]) -> dict[str, str]:
    """Return the keys of the KRaft node, and log what has changed. Raises ConfigError."""
    keys = dict(given)
    if (name := keys.get("authorizer.class.name", "").strip()) in _AUTHORIZERS:
        keys["authorizer.class.name"] = STANDARD_AUTHORIZER
        log.warning("using %s instead of %s, which needs ZooKeeper", STANDARD_AUTHORIZER, name)
    if keys.get("broker.id", "").strip() in ("", "-1"):  # ZooKeeper would have chosen one
        keys.pop("broker.id", None)
    if "process.roles" in keys or "controller.quorum.bootstrap.servers" in keys:
        return keys
    if voters := entries(keys.get(VOTERS, "")):
        # With ZooKeeper, nodes could load the ACLs without being super users.
        waits = BrokerConfig.kbroker_authorizer_wait_for_acls.name
        return {waits: "false"} | _in_quorum(keys, voters)
    if cause := _evidence_of_cluster(keys):
        raise ConfigError(
            f"This broker would be a cluster of its own, because kbroker does not use ZooKeeper, "
            f"but {cause} shows that there are others. {_HOW_TO_JOIN}. If it is the only broker, "
            f"set KAFKA_CONTROLLER_QUORUM_VOTERS={keys.get('broker.id', '1').strip()}"
            "@localhost:29999 instead."
        )
    if sign := _sign_of_cluster(keys):
        log.warning(
            "this broker is a cluster of its own, because kbroker does not use ZooKeeper, but %s "
            "suggests that there are others. %s",
            *(sign, _HOW_TO_JOIN),
        )
    else:
        log.info("this broker runs alone, because kbroker does not use ZooKeeper. %s", _HOW_TO_JOIN)
    return keys


def _evidence_of_cluster(keys: Mapping[str, str]) -> str | None:
    """Return a setting that makes sense only with several brokers."""
    if count := _first_above_one(keys, *_REPLICA_COUNTS):
        return count
    if broker_id := _first_above_one(keys, "broker.id"):
        numbered = rf"[a-z][a-z_-]*0*{java_integer(keys['broker.id'].strip())}(\..*)?"
        for host in _advertised_hosts(keys):
            if re.fullmatch(numbered, host):
                return f"{broker_id} on the host {host}"
    published = _published_ports(keys)
    if broker_id == "broker.id=2" and published.isdisjoint(_FIRST_PORTS):
        for port in sorted(published.intersection(_SECOND_PORTS)):
            return f"{broker_id} with the published port {port}"
    return None


def _published_ports(keys: Mapping[str, str]) -> set[str]:
    """Return the advertised ports, except those at the name of a compose service."""
    return {
        each.rpartition(":")[2]
        for each in entries(keys.get("advertised.listeners", ""))
        if not re.fullmatch(r"(?!localhost$)[\w-]+", host_of(each).lower())
    }


def _first_above_one(keys: Mapping[str, str], *names: str) -> str | None:
    for key in names:
        if (java_integer(keys.get(key, "").strip()) or 0) > 1:
            return f"{key}={keys[key].strip()}"
    return None


def _sign_of_cluster(keys: Mapping[str, str]) -> str | None:
    """Return a setting that is usual with several brokers, but that single ones have too."""
    if found := _first_above_one(keys, "transaction.state.log.replication.factor", "broker.id"):
        return found
    # With Kafka's default of three replicas, a single broker would have had no consumer groups.
    for host in () if _OFFSETS_REPLICAS in keys else _advertised_hosts(keys):
        if host[:1].isalpha() and host.partition(".")[0][-1].isdigit():
            return f"the host name {host}"
    return None


def _advertised_hosts(keys: Mapping[str, str]) -> list[str]:
    return [host_of(each).lower() for each in entries(keys.get("advertised.listeners", ""))]


def _in_quorum(keys: dict[str, str], voters: list[str]) -> dict[str, str]:
    if "node.id" not in keys and "broker.id" not in keys:
        keys["node.id"] = _id_by_host(keys, voters)
    node_id = keys.get("node.id", keys.get("broker.id", "")).strip()
    own = next((each for each in voters if each.partition("@")[0] == node_id), None)
    name, listeners = controller_name(keys), entries(keys.get("listeners", "PLAINTEXT://:9092"))
    keys["process.roles"] = "broker" if own is None else "broker,controller"
    if name in map(name_of, listeners):
        return keys
    # Controllers get the protection that the brokers have among themselves.
    model = inter_broker_name(keys)
    protocol = protocols_in_use(keys).get(model, "PLAINTEXT")
    mapped = entries(keys.get(PROTOCOL_MAP, BrokerConfig.listener_security_protocol_map.default))
    if not any(each.upper().startswith(f"{name}:") for each in mapped):
        keys[PROTOCOL_MAP] = ",".join((*mapped, f"{name}:{protocol}"))
        keys = _security_of(keys, model, name, protocol) | keys
    if own is not None:
        host = host_of(own)
        is_local = host in ("localhost", "[::1]") or host.startswith("127.")
        port = own.rpartition(":")[2]
        bound = host if is_local else _interface_of(listeners, model)
        keys["listeners"] = ",".join((*listeners, f"{name}://{bound}:{port}"))
        if advertised := entries(keys.get("advertised.listeners", "")):
            keys["advertised.listeners"] = ",".join((*advertised, f"{name}://{host}:{port}"))
    log.info("instead of ZooKeeper, this broker uses the quorum in %s, with %s", VOTERS, protocol)
    return keys


def _interface_of(listeners: list[str], name: str) -> str:
    """Return the host that a listener is bound to, or nothing for every interface."""
    host = next((host_of(each) for each in listeners if name_of(each) == name), "")
    return "" if host == "0.0.0.0" else host


def _id_by_host(keys: Mapping[str, str], voters: list[str]) -> str:
    hosts = (*_advertised_hosts(keys), socket.gethostname().lower())
    own = [each for each in voters if host_of(each).lower() in hosts or len(voters) == 1]
    if len(own) != 1:
        raise ConfigError(f"Set broker.id, so that this broker can find itself in {VOTERS}.")
    return own[0].partition("@")[0]


def _security_of(keys: Mapping[str, str], model: str, name: str, protocol: str) -> dict[str, str]:
    """Return the keys that give listener `name` the stores and logins of listener `model`."""
    old, new = (f"listener.name.{each.lower()}." for each in (model, name))
    copied = keys_for_copy(keys, model, name)
    if not protocol.startswith("SASL_"):
        return copied
    from kbroker.security.authentication.sasl.jaas import LoginModule
    from kbroker.security.authentication.sasl.modules import (
        LOGIN_MODULES,
        OAUTHBEARER,
        PLAIN,
        check_mechanism,
        find_jaas,
        server_sections,
    )
    from kbroker.security.authentication.settings import SecuritySettings

    settings, key = (
        SecuritySettings(keys, (old, "")),
        BrokerConfig.sasl_mechanism_inter_broker_protocol,
    )
    mechanism = settings[key]
    check_mechanism(settings, key, mechanism)
    options = find_jaas(settings.of_mechanism(mechanism), server_sections(model)).options(mechanism)
    if mechanism not in (PLAIN, OAUTHBEARER):
        # SCRAM's users are in the metadata, which a node gets only after it has logged in.
        mechanism = PLAIN
        options[f"user_{options.get('username')}"] = options.get("password", "")
        if protocol == "SASL_PLAINTEXT":
            log.warning(
                "listener %s uses PLAIN, so the nodes send their password unencrypted", name
            )
    if f"User:{options.get('username')}" in map(str.strip, keys.get(SUPER_USERS, "").split(";")):
        copied[BrokerConfig.kbroker_authorizer_wait_for_acls.name] = "true"
    return copied | {
        "sasl.mechanism.controller.protocol": mechanism,
        f"{new}sasl.enabled.mechanisms": mechanism,
        f"{new}{mechanism.lower()}.sasl.jaas.config": LoginModule(
            LOGIN_MODULES[mechanism], options
        ).text(),
    }
