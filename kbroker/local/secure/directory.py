"""Creates and reads the directory of a secure local broker. Only its owner can read the files.

`secrets.json` is written once, and all other files are derived from it. So the nodes of a cluster
may open the directory at the same time, and a start that was interrupted leaves nothing broken.
"""

import json
import logging
import os
import secrets
import socket
from contextlib import suppress
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.config.files.properties import properties_text
from kbroker.local.private_files import (
    NotPrivate,
    open_private,
    update_private,
    write_private,
)
from kbroker.system.files import PRIVATE_DIRECTORY, is_shared, make_directory

from . import SECRETS_FILE, USERS
from .clients import CA_FILE, command_config, login_settings
from .registry import LOGIN_FILE, generated_login, java_settings

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

_LOCAL_HOSTS: Final = ("localhost", "127.0.0.1", "::1", "host.docker.internal")


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class Secrets:
    """The content of `secrets.json`. The CA's key is not kept: it can sign nothing else."""

    ca: str
    broker: str  # the private key and the certificate, in PEM
    hosts: list[str]  # those that the certificate names
    passwords: dict[str, str]
    salt: str
    token_key: str


def open_directory(directory: str, hosts: Sequence[str] = ()) -> Secrets:
    """Return the directory's secrets, after creating whatever is missing.

    Raises UserError if that fails, or if an existing certificate lacks one of `hosts`.
    """
    path = f"{directory}/{SECRETS_FILE}"
    try:
        make_directory(directory, PRIVATE_DIRECTORY)
        if not os.path.exists(path):
            _create(directory, hosts)
        found = _read(path)
        if is_shared(directory):
            logging.getLogger("kbroker").warning(
                "other users can replace the clients' files in %s", directory
            )
        for name, text in _client_files(directory, found):
            update_private(name, os.fsencode(text))
    except NotPrivate as error:
        raise UserError(str(error)) from error
    except OSError as error:
        raise UserError(f"Cannot keep secrets in {directory}: {error.strerror}.") from error
    for host in hosts:
        if host not in found.hosts:
            raise UserError(
                f"The certificate in {directory} is not valid for {host}. Delete the directory to "
                "get a new certificate and new passwords."
            )
    return found


def broker_key_in(directory: str) -> str:
    """Return the broker's private key from a directory that has been opened. Raises UserError."""
    try:
        return _read(f"{directory}/{SECRETS_FILE}").broker
    except (NotPrivate, OSError) as error:
        raise UserError(f"Cannot read the secrets in {directory}: {error}") from error


def _create(directory: str, hosts: Sequence[str]) -> None:
    from kbroker.security.authentication.tls.authority import Authority

    present = [name for name in os.listdir(directory) if not name.startswith(".")]
    if present and not os.path.exists(f"{directory}/{SECRETS_FILE}"):
        raise UserError(f"{directory} has other files. Secrets need a directory of their own.")
    authority = Authority()
    names = list(dict.fromkeys((*_LOCAL_HOSTS, socket.gethostname(), *hosts)))
    try:
        identity = authority.issue("CN=kbroker", names)
    except ValueError as error:
        raise UserError(f"Cannot create a certificate for {', '.join(names)}: {error}.") from error
    created = Secrets(
        ca=authority.certificate,
        broker=identity,
        hosts=names,
        passwords={user: secrets.token_hex(16) for user in USERS},
        salt=secrets.token_hex(16),
        token_key=secrets.token_hex(32),
    )
    for name, text in (
        (".gitignore", "*\n"),
        (SECRETS_FILE, json.dumps(asdict(created), indent=2)),
    ):
        with suppress(FileExistsError):  # another node was first
            write_private(f"{directory}/{name}", text.encode(), os.link)


def _read(path: str) -> Secrets:
    with open_private(path) as file:
        try:
            found = Secrets(**json.load(file))
            texts = [found.ca, found.broker, found.salt, found.token_key, *found.hosts]
            if all(isinstance(each, str) for each in texts) and all(
                found.passwords[user].isalnum() for user in USERS
            ):
                return found
        except ValueError, TypeError, KeyError, AttributeError:
            pass  # reported below, without the content
    raise UserError(f"{path} is damaged. Delete its directory to get new secrets.")


def _client_files(directory: str, found: Secrets) -> Iterator[tuple[str, str]]:
    yield f"{directory}/{CA_FILE}", found.ca
    if (login := generated_login(found.broker)) is not None:
        yield f"{directory}/{LOGIN_FILE}", login
    for user in USERS:
        settings = login_settings(directory, user, found.passwords[user])
        lines = (f"{key}={value}\n" for key, value in settings["librdkafka"].items())
        yield (
            command_config(directory, user),
            properties_text(settings["java"] | java_settings(login)),
        )
        yield f"{directory}/{user}.librdkafka.conf", "".join(lines)
        yield (
            f"{directory}/{user}.kafka-python.json",
            json.dumps(settings["kafka-python"], indent=2),
        )
