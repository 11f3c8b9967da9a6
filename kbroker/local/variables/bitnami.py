"""The keys that Bitnami's image derives from its variables for users, passwords and TLS.

They are defaults: a key that is set in any other way wins. Source: the image's libkafka.sh.

Beyond loopback, no user gets the image's well-known password unless a variable has it. Until the
keys are written, a password that no variable gives is the empty string.
"""

import logging
import os
import re
import secrets
from typing import TYPE_CHECKING, Final

from kbroker.common.network.local_hosts import is_loopback
from kbroker.common.security.credentials import SCRAM_BY_NAME
from kbroker.common.text import decode_text
from kbroker.config import ConfigError
from kbroker.config.files.listener_texts import (
    VOTERS,
    controller_name,
    entries,
    host_of,
    inter_broker_name,
    name_of,
    protocols_in_use,
)
from kbroker.security.authentication.sasl.jaas import LoginModule
from kbroker.security.authentication.sasl.modules import LOGIN_MODULES, PLAIN
from kbroker.security.authentication.settings import read_file

from .single_node import ONE_REPLICA

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

# The image copies the second into the first.
CONFIG_DIRECTORIES: Final = ("/opt/bitnami/kafka/config", "/bitnami/kafka/config")
_JAAS_FILE: Final = "kbroker.jaas.file"
_MECHANISMS: Final = "sasl.enabled.mechanisms"
_SCRAM_USERS: Final = "kbroker.scram.users"
_PASSWORD_DEFAULT: Final = "bitnami"

log = logging.getLogger("kbroker")


def with_bitnami(
    keys: Mapping[str, str], environment: Mapping[str, str], host: str | None = None
) -> dict[str, str]:
    """Return the keys with those that the image would add. Raises ConfigError.

    `host` is that to which an option will move a listener.
    """
    keys = {key: _mounted(text) for key, text in keys.items()}
    variables, protocols = _Variables(environment), protocols_in_use(keys)
    added: dict[str, str] = {}
    if len(entries(keys.get(VOTERS, ""))) == 1 and "," in keys.get("process.roles", ""):
        added |= ONE_REPLICA  # as in the image's server.properties
    if with_tls := [name for name, protocol in protocols.items() if protocol.endswith("SSL")]:
        added |= _tls(keys, variables, with_tls)
    if with_sasl := [name for name, protocol in protocols.items() if protocol.startswith("SASL_")]:
        is_local = all(map(is_loopback, [*_hosts(keys, with_sasl), host or "localhost"]))
        added |= _sasl(keys, variables, with_sasl, is_local=is_local)
    return added | keys


class _Variables:
    """The environment, in which NAME_FILE names a file with the value of NAME."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = environment

    def __getitem__(self, name: str) -> str:
        if path := self._environment.get(f"KAFKA_{name}_FILE", "").strip():
            return _read(path, f"KAFKA_{name}_FILE").strip()
        return self._environment.get(f"KAFKA_{name}", "").strip()

    def login(self, role: str, user: str) -> tuple[str, str]:
        return self[f"{role}_USER"] or user, self[f"{role}_PASSWORD"]

    def clients(self) -> dict[str, str]:
        """Return the clients' passwords by user, or nothing if no variable names any."""
        users = self["CLIENT_USERS"] or self["BROKER_USER"]
        passwords = self["CLIENT_PASSWORDS"] or self["BROKER_PASSWORD"]
        if not (users or passwords):
            return {}
        names, texts = (re.findall(r"[^,;\s]+", each) for each in (users or "user", passwords))
        try:
            return dict(zip(names, texts or [""], strict=True))
        except ValueError:
            raise ConfigError(
                "KAFKA_CLIENT_PASSWORDS must have one password for each of KAFKA_CLIENT_USERS. "
                "Commas, semicolons and spaces separate them."
            ) from None


def _tls(keys: Mapping[str, str], variables: _Variables, listeners: list[str]) -> dict[str, str]:
    kind = variables["TLS_TYPE"].upper() or "JKS"
    if kind not in ("JKS", "PEM"):
        raise ConfigError("KAFKA_TLS_TYPE must be JKS or PEM.")
    added: dict[str, str] = {}
    if not _has(keys, "ssl.keystore.location", "ssl.keystore.key"):
        added |= {"ssl.keystore.type": kind, "ssl.client.auth": "required"}
        if kind == "JKS":
            added["ssl.keystore.location"] = _certificate("kafka.keystore.jks")
        else:
            for key, name in (("key", "key"), ("certificate.chain", "pem")):
                path = _certificate(f"kafka.keystore.{name}")
                # Only the blocks are used, and any other character in one makes it invalid.
                added[f"ssl.keystore.{key}"] = _read(path, "KAFKA_TLS_TYPE=PEM", "replace")
    if not _has(keys, "ssl.truststore.location", "ssl.truststore.certificates"):
        path = _mounted(variables["TLS_TRUSTSTORE_FILE"])
        name = f"kafka.truststore.{kind.lower()}"
        if path or added or _find(f"certs/{name}"):
            added["ssl.truststore.type"] = kind
            added["ssl.truststore.location"] = path or _certificate(name)
    if password := variables["CERTIFICATE_PASSWORD"]:
        owners = ("key",) if kind == "PEM" else ("key", "keystore", "truststore")
        added |= {f"ssl.{each}.password": password for each in owners}
    if wanted := variables["TLS_CLIENT_AUTH"]:
        added["ssl.client.auth"] = wanted
    for name in listeners:
        if wanted := variables[f"TLS_{name}_CLIENT_AUTH"]:
            added[f"listener.name.{name.lower()}.ssl.client.auth"] = wanted
    return added


def _sasl(
    keys: Mapping[str, str], variables: _Variables, listeners: list[str], *, is_local: bool
) -> dict[str, str]:
    added = {_MECHANISMS: ",".join((PLAIN, *SCRAM_BY_NAME))}
    path = keys.get(_JAAS_FILE) or _find("kafka_jaas.conf")
    # Many files name the image's own JAAS file in KAFKA_OPTS, which later images do not write.
    if path and (os.path.exists(path) or not path.startswith(CONFIG_DIRECTORIES)):
        added[_JAAS_FILE] = path
    named = variables.clients()
    # The image's well-known user is only for those who have set up no logins themselves.
    has_own = path or _has(keys, ".sasl.jaas.config", _SCRAM_USERS) or _lacks_plain(keys, listeners)
    clients = named or ({} if has_own else {"user": ""})
    scram: dict[tuple[str, str], str] = {}
    unset: set[str] = set()  # the variables whose default password lets somebody in
    for name in listeners if clients else ():
        prefix, own, users = f"listener.name.{name.lower()}.", None, clients
        if name == controller_name(keys):
            own, users = variables.login("CONTROLLER", "controller_user"), {}
            added.setdefault("sasl.mechanism.controller.protocol", PLAIN)
            added[prefix + _MECHANISMS] = keys.get("sasl.mechanism.controller.protocol", PLAIN)
        elif name == inter_broker_name(keys):
            own = variables.login("INTER_BROKER", "user")
            added["sasl.mechanism.inter.broker.protocol"] = PLAIN
            if own[1] and not (named or is_local):
                users = {}
            own = own[0], own[1] or users.get(own[0], "")
        if own and not (own[1] or own[0] in users or is_local) and _is_alone(keys):
            own = own[0], secrets.token_urlsafe()  # which no other node has to know
        merged = added | dict(keys)
        role = "controller" if name == controller_name(keys) else "inter.broker"
        for mechanism in entries(merged.get(prefix + _MECHANISMS) or merged[_MECHANISMS]):
            key = f"{prefix}{mechanism.lower()}.sasl.jaas.config"
            is_ours = _JAAS_FILE not in added and key not in keys
            is_used = mechanism in (PLAIN, merged.get(f"sasl.mechanism.{role}.protocol"))
            logins = users | dict([own] if own and is_ours and is_used else [])
            if mechanism in SCRAM_BY_NAME:
                scram |= {(mechanism, user): password for user, password in logins.items()}
            elif mechanism != PLAIN or not is_ours:
                continue
            if is_ours:
                added[key] = _module(mechanism, own, logins)
            of_node = f"KAFKA_{role.upper().replace('.', '_')}_PASSWORD"
            lacking = (user for user, password in logins.items() if not password)
            unset |= {"KAFKA_CLIENT_PASSWORDS" if user in users else of_node for user in lacking}
    if scram:
        added[_SCRAM_USERS] = ",".join(_scram_entries(scram))
    if names := " and ".join(sorted(unset)):
        if not is_local:
            raise ConfigError(
                "Anybody who reaches this node could log in with the default password of Bitnami's "
                f"image. Set {names}. To keep that password, give the value {_PASSWORD_DEFAULT}."
            )
        log.warning("as in Bitnami's image, the default password is used for %s", names)
    return added


def _hosts(keys: Mapping[str, str], listeners: list[str]) -> list[str]:
    """Return the hosts of these listeners. A broker without a controller has only the voters'."""
    own = {name_of(each): [each] for each in entries(keys.get("listeners", ""))}
    own.setdefault(controller_name(keys), _quorum(keys))
    return [host_of(each) for name in listeners for each in own.get(name) or [""]]


def _quorum(keys: Mapping[str, str]) -> list[str]:
    return entries(keys.get(VOTERS) or keys.get("controller.quorum.bootstrap.servers", ""))


def _is_alone(keys: Mapping[str, str]) -> bool:
    """Return whether the node is a broker and the only controller."""
    return len(_quorum(keys)) <= 1 and len(entries(keys.get("process.roles", ""))) != 1


def _lacks_plain(keys: Mapping[str, str], listeners: list[str]) -> bool:
    """Return whether no listener has PLAIN. Its users may then be stored in the metadata."""
    general = keys.get(_MECHANISMS) or PLAIN
    texts = (keys.get(f"listener.name.{each.lower()}.{_MECHANISMS}") for each in listeners)
    return not any(PLAIN in entries(text or general) for text in texts)


def _module(mechanism: str, own: tuple[str, str] | None, logins: Mapping[str, str]) -> str:
    options = {} if own is None else {"username": own[0], "password": own[1] or _PASSWORD_DEFAULT}
    if mechanism == PLAIN:
        options |= {f"user_{user}": text or _PASSWORD_DEFAULT for user, text in logins.items()}
    return LoginModule(LOGIN_MODULES[mechanism], options).text()


def _scram_entries(passwords: Mapping[tuple[str, str], str]) -> Iterator[str]:
    for (mechanism, user), password in passwords.items():
        yield f'{mechanism}=[name="{user}",password="{password or _PASSWORD_DEFAULT}"]'


def _has(keys: Mapping[str, str], *endings: str) -> bool:
    return any(key.endswith(endings) and text for key, text in keys.items())


def _find(name: str) -> str | None:
    paths = (f"{directory}/{name}" for directory in reversed(CONFIG_DIRECTORIES))
    return next(filter(os.path.isfile, paths), None)


def _mounted(text: str) -> str:
    """Return a path in the image's own directory as that of the mounted file it is a copy of."""
    name = text.removeprefix(f"{CONFIG_DIRECTORIES[0]}/")
    return text if name == text or os.path.exists(text) else _find(name) or text


def _certificate(name: str) -> str:
    if (path := _find(f"certs/{name}")) is None:
        raise ConfigError(
            f"A listener uses TLS, but {CONFIG_DIRECTORIES[0]}/certs has no {name}. Mount it "
            "there, or set the keys ssl.keystore.location and ssl.truststore.location."
        )
    return path


def _read(path: str, variable: str, errors: str = "strict") -> str:
    try:
        return decode_text(read_file(path), errors)
    except UnicodeError as error:
        raise ConfigError(f"{variable}: cannot read {path}: {error}") from error
    except OSError as error:
        raise ConfigError(f"{variable}: cannot read {path}: {error.strerror or error}.") from error
