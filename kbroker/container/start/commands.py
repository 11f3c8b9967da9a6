"""What the start scripts do: write the settings to a file, or run `kbroker serve` with them."""

from __future__ import annotations

import argparse
import contextlib
import os
import sys
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.config import ConfigError
from kbroker.config.properties import load_properties, properties_text
from kbroker.container.variables.environment import (
    IMAGE_CLUSTER_ID,
    cluster_id_from,
    read_environment,
)

from .defaults import image_defaults

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

MOUNTED_FILE: Final = "/mnt/shared/config/server.properties"
_QUORUM_KEYS: Final = ("controller.quorum.voters", "controller.quorum.bootstrap.servers")


def main(words: Sequence[str]) -> int:
    """Run one command and return its exit status."""
    arguments = _parser().parse_args(words)
    mounted = MOUNTED_FILE if os.path.exists(MOUNTED_FILE) else None
    try:
        if arguments.command == "configure":
            configure(mounted, arguments.file)
            return 0
        if arguments.command == "run":
            os.environ.update(_pairs(arguments.variables))
            return _serve(mounted, {})
        return _serve(arguments.file, _pairs(arguments.override))
    except (ConfigError, UserError) as error:
        print(f"kbroker: {error}", file=sys.stderr)
        return 1


def configure(source: str | None, target: str) -> None:
    """Write the keys of `source`, the environment and the defaults. Raises UserError."""
    keys = _keys(source, {})
    keys |= image_defaults(keys)
    # A new file, because it may hold passwords, and so that a mounted one is never overwritten.
    temporary = f"{target}.new"
    try:
        with open(temporary, "w", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
            file.write(properties_text(keys))
        os.replace(temporary, target)
    except OSError as error:
        raise UserError(
            f"Cannot write {target}: {error.strerror}. Mount a file of your own as {MOUNTED_FILE}."
        ) from error


def _serve(file: str | None, overrides: Mapping[str, str]) -> int:
    from kbroker.cli import serve
    from kbroker.cli.shared.standard_streams import take_over

    from .readiness import Announcer

    keys = _keys(file, overrides)
    if cluster_id_from(os.environ) is None and any(keys.get(key) for key in _QUORUM_KEYS):
        os.environ["CLUSTER_ID"] = IMAGE_CLUSTER_ID
    words = [] if file is None else [f"--config={file}"]
    words += [
        f"--set={key}={value}" for key, value in {**overrides, **image_defaults(keys)}.items()
    ]
    parser = argparse.ArgumentParser()
    serve.add_arguments(parser)
    take_over()
    with contextlib.redirect_stdout(Announcer(sys.stdout, keys)):
        return serve.run(parser.parse_args(words))


def _keys(file: str | None, overrides: Mapping[str, str]) -> dict[str, str]:
    """Return the keys that the user has set. Raises ConfigError."""
    of_file = {} if file is None else load_properties(file)
    return {
        **of_file,
        **read_environment(os.environ, of_file | dict(overrides)).settings,
        **overrides,
    }


def _pairs(words: Sequence[str]) -> dict[str, str]:
    """Parse words of the form NAME=VALUE. Raises UserError."""
    pairs = {}
    for word in words:
        name, equals, pairs[name] = word.partition("=")
        if not (name and equals):
            raise UserError(f"Expected NAME=VALUE, but got {word!r}.")
    return pairs


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m kbroker.container.start")
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("run", prog="run").add_argument(
        "variables", nargs="*", metavar="NAME=VALUE"
    )
    commands.add_parser("configure").add_argument("file")
    serve = commands.add_parser("serve", prog="kafka-server-start")
    serve.add_argument("file")
    serve.add_argument("--override", action="append", default=[], metavar="KEY=VALUE")
    return parser
