"""Logs raw connections and the three Python clients in, with a properties file of Java's client.

`kbroker compat` names the file in $KBROKER_COMPAT_LOGIN, so that the programs which tests start
log in too. Without the variable, every connection is plain.
"""

import os
import re
import time
from contextlib import chdir
from copy import copy
from dataclasses import replace
from functools import cache
from math import inf
from typing import TYPE_CHECKING, Any, cast

if TYPE_CHECKING:
    import socket
    from collections.abc import Callable

    from kbroker.security.authentication.sasl.exchange import ClientExchange

FILE_VARIABLE = "KBROKER_COMPAT_LOGIN"
FOLDER_VARIABLE = "KBROKER_COMPAT_LOGIN_FOLDER"  # where the file's relative paths start
TOKEN_LIFETIME_S = 60  # librdkafka asks for a new token before this is over
NEEDS_SASL = "needs a SASL login in --command-config"
SECRET_KEYS = re.compile(r"password|secret|\.key$|jaas\.config$")


class LoginFailed(ConnectionError):
    """The broker refused the login."""


class Login:
    """The TLS and SASL settings of a file. Raises UserError if they are invalid."""

    def __init__(self, path: str) -> None:
        from kbroker.client.command_config import read_client_properties, read_security
        from kbroker.security.authentication.settings import SecuritySettings

        self._properties = read_client_properties(path)
        self._security, merged = read_security(self._properties, path)
        self._settings = SecuritySettings(merged)
        self.protocol = merged.get("security.protocol", "PLAINTEXT").upper()
        self._pem = self._stores_as_pem() if self._security.tls else {}
        self._options = self._jaas_options() if self._security.sasl else {}

    @property
    def secrets(self) -> list[str]:
        """Return the texts that no report may contain, longest first."""
        found = [value for key, value in self._properties.items() if SECRET_KEYS.search(key)]
        found += [value for key, value in self._options.items() if SECRET_KEYS.search(key.lower())]
        return sorted(filter(None, found), key=len, reverse=True)

    @property
    def mechanism(self) -> str:
        """Return the SASL mechanism, or "" if there is none."""
        return self._security.sasl.mechanism if self._security.sasl else ""

    @property
    def user(self) -> str:
        """Return the user's name, or "" if the mechanism takes none."""
        return self._options.get("username", "")

    def without_sasl(self) -> Login:
        """Return a copy whose connections have the same TLS, and do not log in."""
        other = copy(self)
        other._security, other._options = replace(self._security, sasl=None), {}
        return other

    def as_user(self, user: str, password: str, mechanism: str) -> Login:
        """Return a copy that logs in as another user, with PLAIN or SCRAM."""
        from kbroker.common.security.credentials import SCRAM_BY_NAME
        from kbroker.security.authentication.sasl.clients import SaslClient
        from kbroker.security.authentication.sasl.plain import plain_client
        from kbroker.security.authentication.sasl.scram import ScramClient

        async def begin() -> ClientExchange:
            if scram := SCRAM_BY_NAME.get(mechanism):
                return ScramClient(scram, user, password).exchange()
            return plain_client(user, password)

        other = self.without_sasl()
        other._security.sasl = SaslClient(mechanism, begin)
        other._options = {"username": user, "password": password}
        return other

    def wrap(self, plain: socket.socket, host: str) -> socket.socket:
        """Return the socket, with TLS if the file asks for it."""
        tls = self._security.tls
        if tls is None:
            return plain
        from kbroker.compat.tls_socket import RawTlsSocket

        return cast("socket.socket", RawTlsSocket(plain, tls.connect(host)))

    def authenticate(self, send: Callable[[Any, int, Any], Any]) -> float:
        """Log in with SASL, if the file asks for it. Raises LoginFailed.

        `send(request, version, response_class)` returns the broker's response.
        Return the seconds after which the session must be renewed.
        """
        import trio

        from kbroker.client.errors import AuthenticationFailed
        from kbroker.client.security import log_in

        sasl = self._security.sasl
        if sasl is None:
            return inf

        async def ask(request: Any, response_class: Any) -> Any:
            return send(request, 1, response_class)  # both APIs have v1 since Kafka 2.2

        def failure(reason: str) -> AuthenticationFailed:
            return AuthenticationFailed(reason)

        async def lifetime_s() -> float:
            return await log_in(sasl, ask, failure) - trio.current_time()

        try:
            return trio.run(lifetime_s)
        except AuthenticationFailed as error:
            raise LoginFailed(str(error)) from error

    def for_librdkafka(self) -> dict[str, Any]:
        config: dict[str, Any] = {"security.protocol": self.protocol, **self._pem}
        if tls := self._security.tls:
            algorithm = "https" if tls.check_hostname else "none"
            config["ssl.endpoint.identification.algorithm"] = algorithm
        if (sasl := self._security.sasl) is None:
            return config
        config["sasl.mechanism"] = sasl.mechanism
        if sasl.mechanism != "OAUTHBEARER":
            user, password = self._options["username"], self._options["password"]
            return config | {"sasl.username": user, "sasl.password": password}

        def token(_: str) -> tuple[str, float, str, dict[str, str]]:
            value, extensions = self._bearer()
            return value, time.time() + TOKEN_LIFETIME_S, "compat", extensions

        return config | {"oauth_cb": token}

    def for_python(self, provider: type, *, is_async: bool) -> dict[str, Any]:
        """Return the options of kafka-python or aiokafka, given its class of token providers."""
        options: dict[str, Any] = {"security_protocol": self.protocol}
        if tls := self._security.tls:
            from kbroker.compat.tls_socket import stock_context

            options["ssl_context"] = stock_context(self._pem, check_hostname=tls.check_hostname)
        if (sasl := self._security.sasl) is None:
            return options
        options["sasl_mechanism"] = sasl.mechanism
        if sasl.mechanism != "OAUTHBEARER":
            user, password = self._options["username"], self._options["password"]
            return options | {"sasl_plain_username": user, "sasl_plain_password": password}
        bearer = self._bearer

        async def token_later(_: object) -> str:
            return bearer()[0]

        methods = {
            "token": token_later if is_async else lambda _: bearer()[0],
            "extensions": lambda _: bearer()[1],
        }
        return options | {"sasl_oauth_token_provider": type("Tokens", (provider,), methods)()}

    @property
    def unusable_by_clients(self) -> str | None:
        """Return why the Python clients cannot use this login, or None if they can."""
        is_token = self._options.get("tokenauth", "").lower() == "true"
        return "the Python clients cannot log in with a delegation token" if is_token else None

    def _bearer(self) -> tuple[str, dict[str, str]]:
        """Return a token and its extensions, from the first message of a login (RFC 7628)."""
        import trio

        assert self._security.sasl is not None
        exchange: ClientExchange = trio.run(self._security.sasl.begin)
        pairs = dict(one.split("=", 1) for one in next(exchange).decode().split("\x01")[1:] if one)
        return pairs.pop("auth").removeprefix("Bearer "), pairs

    def _jaas_options(self) -> dict[str, str]:
        from kbroker.security.authentication.sasl.modules import CLIENT_SECTIONS, find_jaas

        modules = find_jaas(self._settings, CLIENT_SECTIONS).modules
        return {key: value for one in reversed(modules) for key, value in one.options.items()}

    def _stores_as_pem(self) -> dict[str, str]:
        """Return the stores as librdkafka's settings, since it reads no Java key store."""
        from cryptography.hazmat.primitives import serialization as s

        from kbroker.security.authentication.tls.stores import load_identities, load_trusted

        def pem(certificates: Any) -> str:
            return "".join(one.public_bytes(s.Encoding.PEM).decode() for one in certificates)

        found = {}
        if trusted := load_trusted(self._settings):
            found["ssl.ca.pem"] = pem(trusted)
        for identity in load_identities(self._settings)[:1]:
            key = identity.key.private_bytes(
                s.Encoding.PEM, s.PrivateFormat.PKCS8, s.NoEncryption()
            )
            found |= {"ssl.certificate.pem": pem(identity.chain), "ssl.key.pem": key.decode()}
        return found


@cache
def chosen() -> Login | None:
    """Return the login of this run, or None if it has none."""
    path = os.environ.get(FILE_VARIABLE)
    if not path:
        return None
    with chdir(os.environ.get(FOLDER_VARIABLE) or "."):
        return Login(path)


def for_librdkafka(bootstrap: str) -> dict[str, Any]:
    """Return the settings with which librdkafka connects."""
    login = chosen()
    return {"bootstrap.servers": bootstrap, **(login.for_librdkafka() if login else {})}


def for_kafka_python(bootstrap: str) -> dict[str, Any]:
    """Return the options with which kafka-python connects."""
    options = {"bootstrap_servers": bootstrap}
    if (login := chosen()) is None:
        return options
    from kafka.net.sasl.oauth import AbstractTokenProvider

    return options | login.for_python(AbstractTokenProvider, is_async=False)


def for_aiokafka(bootstrap: str) -> dict[str, Any]:
    """Return the options with which aiokafka connects."""
    options = {"bootstrap_servers": bootstrap}
    if (login := chosen()) is None:
        return options
    from aiokafka.abc import AbstractTokenProvider

    return options | login.for_python(AbstractTokenProvider, is_async=True)
