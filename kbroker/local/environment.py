"""The variables by which a program that kbroker starts finds its broker."""

import os
from typing import TYPE_CHECKING, Final

from .secure import SECURE_DIR
from .secure.clients import COMMAND_CONFIG_VARIABLE, command_config

if TYPE_CHECKING:
    from collections.abc import Mapping

BOOTSTRAP_VARIABLE: Final = "KAFKA_BOOTSTRAP_SERVERS"
SPRING_VARIABLE: Final = "SPRING_KAFKA_BOOTSTRAP_SERVERS"
DIRECTORY_VARIABLE: Final = "KBROKER_SECURE_DIR"


def command_environment(
    inherited: Mapping[str, str], bootstrap: str, variables: Mapping[str, str]
) -> dict[str, str]:
    """Return the whole environment of a program. Spring's variable stays if the user has set it."""
    return {SPRING_VARIABLE: bootstrap, **inherited, **variables, BOOTSTRAP_VARIABLE: bootstrap}


def client_environment(keys: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that lead a program to the client settings of a secure broker."""
    if SECURE_DIR not in keys:
        return {}
    directory = os.path.abspath(keys[SECURE_DIR])
    return {DIRECTORY_VARIABLE: directory, COMMAND_CONFIG_VARIABLE: command_config(directory)}
