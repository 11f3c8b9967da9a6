"""Runs the commands with which wurstmeister's and Bitnami's images compute variables."""

import logging
import os
from typing import Final

from kbroker.common.inputs import UserError

TIMEOUT_S: Final = 60
# The variable of each command, and the keys of which the command sets the first unless one is set.
_KEYS: Final = {
    "KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND": ("CONTROLLER_QUORUM_VOTERS",),
    "RACK_COMMAND": ("BROKER_RACK",),
    "HOSTNAME_COMMAND": ("ADVERTISED_HOST_NAME", "LISTENERS", "ADVERTISED_LISTENERS"),
    "PORT_COMMAND": (),
    "BROKER_ID_COMMAND": ("BROKER_ID", "NODE_ID"),
    "KAFKA_BROKER_ID_COMMAND": ("BROKER_ID", "NODE_ID"),
    "KAFKA_NODE_ID_COMMAND": ("NODE_ID", "BROKER_ID"),
}

log = logging.getLogger("kbroker.image")


def run_command_variables() -> None:
    """Put the output of each command into the variables that take it, and remove the command's.

    Raises UserError if a command fails whose output is part of a value, as `_{HOSTNAME_COMMAND}`.
    """
    for name, keys in _KEYS.items():
        if not (command := os.environ.pop(name, "").strip()):
            continue
        mark = f"_{{{name}}}"
        users = [k for k, text in os.environ.items() if k.startswith("KAFKA_") and mark in text]
        sets_key = bool(keys) and not any(map(_is_set, keys)) and _is_wanted(keys[0])
        if not (users or sets_key):
            log.info("not running %s, because nothing needs its output", name)
            continue
        try:
            output = _output_of(name, command)
        except UserError as error:
            if users:
                raise UserError(f"{error} Write out {mark} in {', '.join(users)}.") from error
            log.warning("%s Starting without KAFKA_%s.", error, keys[0])
            continue
        for variable in users:
            os.environ[variable] = os.environ[variable].replace(mark, output)
        if sets_key:
            os.environ[f"KAFKA_{keys[0]}"] = output


def _is_set(key: str) -> bool:
    return any(os.environ.get(prefix + key, "").strip() for prefix in ("KAFKA_", "KAFKA_CFG_"))


def _is_wanted(key: str) -> bool:
    """Return False for the id of a lone node, whose data may belong to the default id."""
    quorum = ("CONTROLLER_QUORUM_VOTERS", "CONTROLLER_QUORUM_BOOTSTRAP_SERVERS")
    return not key.endswith("_ID") or any(map(_is_set, quorum))


def _output_of(name: str, command: str) -> str:
    import subprocess

    try:
        done = subprocess.run(
            ["/bin/bash", "-c", command],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            timeout=TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise UserError(f"{name} has not ended within {TIMEOUT_S} s.") from None
    output = os.fsdecode(done.stdout).replace("\0", "").strip()
    if done.returncode:
        raise UserError(f"{name} ended with status {done.returncode}.")
    if not output:
        hint = " This image has no `docker`." if "docker" in command else ""
        raise UserError(f"{name} printed nothing.{hint}")
    return output
