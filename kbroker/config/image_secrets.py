"""The security variables of Apache Kafka's container image that are not configuration keys."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Final

from .errors import ConfigError

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

SECRETS_DIRECTORY: Final = "/etc/kafka/secrets"
PASSWORD_CHARACTERS_MAX: Final = 64 * 1024
_STORES: Final = {
    "KAFKA_SSL_KEYSTORE_FILENAME": "ssl.keystore.location",
    "KAFKA_SSL_TRUSTSTORE_FILENAME": "ssl.truststore.location",
}
_PASSWORD_FILES: Final = {
    "KAFKA_SSL_KEY_CREDENTIALS": "ssl.key.password",
    "KAFKA_SSL_KEYSTORE_CREDENTIALS": "ssl.keystore.password",
    "KAFKA_SSL_TRUSTSTORE_CREDENTIALS": "ssl.truststore.password",
}
_JAVA_OPTIONS: Final = {
    "-Djava.security.auth.login.config": "kbroker.jaas.file",
    "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls": "kbroker.oauthbearer.allowed.urls",
}
SECRET_VARIABLES: Final = (*_STORES, *_PASSWORD_FILES)


def image_settings(environment: Mapping[str, str]) -> Iterator[tuple[str, str, str]]:
    """Yield (variable, key, value). Raises ConfigError if a password file cannot be read."""
    for variable, key in {**_STORES, **_PASSWORD_FILES}.items():
        if name := environment.get(variable):
            path = os.path.join(SECRETS_DIRECTORY, name)
            yield variable, key, path if variable in _STORES else _password(variable, path)
    for key, value in java_option_settings(environment).items():
        yield "KAFKA_OPTS", key, value


def java_option_settings(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the keys that stand for the Java system properties in KAFKA_OPTS."""
    settings = {}
    for option in environment.get("KAFKA_OPTS", "").split():
        name, _, value = option.strip("\"'").partition("=")
        if name in _JAVA_OPTIONS:
            # A second "=" tells Java to read no other JAAS file.
            settings[_JAVA_OPTIONS[name]] = value.removeprefix("=").strip("\"'")
    return settings


def _password(variable: str, path: str) -> str:
    try:
        with open(path, encoding="utf-8-sig", errors="replace") as file:
            return file.read(PASSWORD_CHARACTERS_MAX).rstrip("\n")
    except OSError as error:
        # Without the path: the variable is often set to the password itself by mistake.
        raise ConfigError(
            f"{variable} must name a file in {SECRETS_DIRECTORY} that holds the password: "
            f"{error.strerror}."
        ) from None
