"""`kafka-storage`: makes a cluster id, and formats log directories as `kbroker format` does."""

import random
from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError
from kbroker.wire.uuids import random_uuid, uuid_text

from .options import Syntax, parse_action

if TYPE_CHECKING:
    from collections.abc import Sequence

    from .options import Options

ACTIONS = {
    "random-uuid": Syntax("kafka-storage random-uuid"),
    "format": Syntax(
        "kafka-storage format",
        flags="ignore-formatted|g standalone|s no-initial-controllers|N",
        values="config|c cluster-id|t add-scram|S release-version|r feature|f "
        "initial-controllers|I",
    ),
}


def run(words: Sequence[str]) -> int:
    action, options = parse_action(ACTIONS, words)
    if action == "format":
        _format(options)
    else:
        print(uuid_text(random_uuid(random.SystemRandom())))
    return 0


def _format(options: Options) -> None:
    from kbroker.cli import format as command
    from kbroker.cli.shared.options.arguments import Parser

    file = options.required("config")
    options.required("cluster-id")
    # The options have the same long names in both commands.
    parser = Parser(prog="kafka-storage format")
    command.add_arguments(parser)
    words = _file_options(file) + [
        f"--{name}" if value is None else f"--{name}={value}"
        for name, value in options.given
        if name != "config"
    ]
    formatted = command.format_directories(parser.parse_args(words))
    if not formatted.paths:
        if "ignore-formatted" not in options:
            raise UserError(
                f"Log directory {formatted.metadata_path} is already formatted. Use "
                "--ignore-formatted to ignore this directory and format the others."
            )
        print("All of the log directories are already formatted.")
    for path in formatted.paths:
        kind = _metadata_kind(options) if path == formatted.metadata_path else "data"
        print(f"Formatting {kind} directory {path} with metadata.version {formatted.version}.")


def _file_options(file: str) -> list[str]:
    """Return the options that give `kbroker format` the node which this file would start."""
    from kbroker.config import ConfigError
    from kbroker.container.start.settings import settings_of
    from kbroker.container.start.stock_files import stock_settings

    try:
        return (
            [f"--config={file}"] if stock_settings(file) is None else settings_of(file, {}).options
        )
    except ConfigError as error:
        raise UserError(str(error)) from error


def _metadata_kind(options: Options) -> str:
    if options.among("standalone", "initial-controllers"):
        return "dynamic metadata voter"
    return "metadata"
