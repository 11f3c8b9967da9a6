"""`kbroker scripts DIR`: writes the image's versions of Kafka's scripts into a directory."""

import os
import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.local.interpreter import module_command

if TYPE_CHECKING:
    import argparse

# Only the clients. The image's other scripts start, stop or configure the container's broker.
TOOLS: Final = (
    *("acls", "broker-api-versions", "cluster", "configs", "console-consumer", "console-producer"),
    *("consumer-groups", "delete-records", "get-offsets", "metadata-quorum", "topics"),
)
_HEADER: Final = b"#!/bin/sh\n# Written by `kbroker scripts`, which may replace this file.\n"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    text = "a directory for your PATH; its shell scripts call this installation, and need no Java"
    parser.add_argument("directory", type=Path, metavar="DIR", help=text)


def run(arguments: argparse.Namespace) -> int:
    directory = arguments.directory.absolute()
    # Apache's scripts end in .sh, and those of Confluent and Homebrew do not.
    paths = [directory / f"kafka-{tool}{ending}" for tool in TOOLS for ending in (".sh", "")]
    try:
        for path in paths:
            if os.path.lexists(path) and not _is_ours(path):
                raise UserError(f"{path} exists, and is not kbroker's. Choose another directory.")
        directory.mkdir(parents=True, exist_ok=True)
        for path in paths:
            command = shlex.join(module_command("kbroker.container.scripts", path.stem))
            path.write_bytes(_HEADER + os.fsencode(f'exec {command} "$@"\n'))
            path.chmod(0o755)
    except OSError as error:
        raise UserError(f"Cannot write the scripts to {directory}: {error.strerror}.") from error
    print(f"Wrote kafka-topics.sh and {len(TOOLS) - 1} other scripts to {directory}.")
    return 0


def _is_ours(path: Path) -> bool:
    return path.is_file() and not path.is_symlink() and path.read_bytes().startswith(_HEADER)
