"""The security variables of Apache Kafka's container image that are not configuration keys."""

import os
from typing import TYPE_CHECKING, Final

from kbroker.common.text import decode_text
from kbroker.config.errors import ConfigError
from kbroker.config.files.image_conventions import java_option_settings
from kbroker.config.files.listener_texts import controller_name, inter_broker_name, protocols_in_use

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

SECRETS_DIRECTORY: Final = "/etc/kafka/secrets"
PASSWORD_BYTES_MAX: Final = 64 * 1024
_STORES: Final = {
    "KAFKA_SSL_KEYSTORE_FILENAME": "ssl.keystore.location",
    "KAFKA_SSL_TRUSTSTORE_FILENAME": "ssl.truststore.location",
}
_PASSWORD_FILES: Final = {
    "KAFKA_SSL_KEY_CREDENTIALS": "ssl.key.password",
    "KAFKA_SSL_KEYSTORE_CREDENTIALS": "ssl.keystore.password",
    "KAFKA_SSL_TRUSTSTORE_CREDENTIALS": "ssl.truststore.password",
}
SECRET_VARIABLES: Final = (*_STORES, *_PASSWORD_FILES)


def image_settings(
    environment: Mapping[str, str], *key_sets: Mapping[str, str]
) -> list[tuple[str, str, str]]:
    """Return (variable, key, value), given the keys that are set in other ways.

    The images read a store only if a listener needs it, so many compose files name files that do
    not exist. Raises ConfigError if a password file that is needed cannot be read.
    """
    pairs = [pair for each in key_sets for pair in each.items()]
    keys = dict(reversed(pairs))
    with_tls = [name for name, kind in protocols_in_use(keys).items() if kind.endswith("SSL")]
    verifies_clients = any(
        key.endswith("ssl.client.auth") and text.strip().lower() in ("required", "requested")
        for key, text in pairs
    )
    found = list(_store_settings(environment, keys, "KEY", is_needed=bool(with_tls)))
    if with_tls and verifies_clients:
        found += _store_settings(environment, keys, "TRUST", is_needed=True)
    elif "ssl.truststore.location" not in keys and (
        not with_tls or {inter_broker_name(keys), controller_name(keys)} & {*with_tls}
    ):
        found += _store_settings(environment, keys, "TRUST", is_needed=False)  # for other nodes
    return found + [("KAFKA_OPTS", *pair) for pair in java_option_settings(environment).items()]


def _store_settings(
    environment: Mapping[str, str], keys: Mapping[str, str], kind: str, *, is_needed: bool
) -> Iterator[tuple[str, str, str]]:
    files = {
        (variable, key): os.path.join(SECRETS_DIRECTORY, name)
        for variable, key in {**_STORES, **_PASSWORD_FILES}.items()
        if variable.startswith(f"KAFKA_SSL_{kind}")
        and (name := environment.get(variable, "").strip())
    }
    if not is_needed and not all(map(os.path.exists, files.values())):
        return
    for (variable, key), path in files.items():
        if key not in keys or os.path.exists(path):
            text = path if variable in _STORES else _password(variable, path)
            if text is not None:
                yield variable, key, text
            elif is_needed:
                raise ConfigError(
                    f"The file that {variable} names must hold a password in UTF-8, of at most "
                    f"{PASSWORD_BYTES_MAX} bytes."
                )


def _password(variable: str, path: str) -> str | None:
    """Return the password in a file, or None if the file is too long or is not text."""
    try:
        with open(path, "rb") as file:
            content = file.read(PASSWORD_BYTES_MAX + 1)
        return decode_text(content).rstrip("\r\n") if len(content) <= PASSWORD_BYTES_MAX else None
    except UnicodeError:
        return None
    except OSError as error:
        # Without the path: the variable is often set to the password itself by mistake.
        raise ConfigError(
            f"{variable} must name a file in {SECRETS_DIRECTORY} that holds the password: "
            f"{error.strerror}."
        ) from None
