"""What the start scripts do: write the settings to a file, or run `kbroker serve` with them."""

import argparse
import contextlib
import logging
import os
import sys
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.config import ConfigError
from kbroker.config.files.image_conventions import IMAGE_CLUSTER_ID
from kbroker.config.files.properties import load_properties, properties_text
from kbroker.local.variables.environment import cluster_id_from, is_of_bitnami
from kbroker.local.variables.single_node import OFFSETS_REPLICAS, is_only_controller

from . import mounted
from .command_variables import run_command_variables
from .log_levels import apply_log_levels
from .mount_owners import check_log_directories
from .settings import settings_of
from .unused_variables import drop_variables, report_unused_variables

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from .settings import Settings

_QUORUM_KEYS: Final = ("controller.quorum.voters", "controller.quorum.bootstrap.servers")
_JAAS_FILE: Final = "kbroker.jaas.file"


def main(words: Sequence[str]) -> int:
    """Run one command and return its exit status."""
    arguments = _parser().parse_args(words)
    try:
        if arguments.command == "configure":
            configure(mounted.existing(mounted.APACHE_FILE), arguments.file)
            return 0
        os.environ.update(_pairs(arguments.variables))
        _start_output()
        if arguments.command == "serve":
            return _serve(arguments.file, settings_of(arguments.file, _pairs(arguments.override)))
        mounted.copy_files()
        mounted.run_init_scripts()
        return 0 if arguments.command == "setup" else _run(_pairs(arguments.override))
    except (ConfigError, UserError) as error:
        print(f"kbroker: {error}", file=sys.stderr)
        return 1


def configure(source: str | None, target: str) -> None:
    """Write the keys of `source`, the environment and the defaults. Raises UserError."""
    keys = settings_of(source, {}).keys
    # A new file, because it may hold passwords, and so that a mounted one is never overwritten.
    temporary = f"{target}.new"
    try:
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with open(descriptor, "w", encoding="utf-8", newline="") as file:
            file.write(properties_text(keys))
        os.replace(temporary, target)
    except OSError as error:
        raise UserError(
            f"Cannot write {target}: {error.strerror}. Mount a file of your own as "
            f"{mounted.APACHE_FILE}."
        ) from error


def _start_output() -> None:
    from kbroker.cli.shared.options.local import chosen_level, start_logging
    from kbroker.cli.shared.streams.standard_streams import take_over

    take_over()
    start_logging(chosen_level(None, logging.INFO))
    apply_log_levels()


def _run(overrides: dict[str, str]) -> int:
    """Start the broker with the file that is mounted, if there is one."""
    mounted.report_unused_mounts()
    run_command_variables()
    file = mounted.default_file()
    is_bitnamis = file == mounted.bitnami_file("server.properties")
    if file is not None and is_bitnamis:
        drop_variables(file, keeps_voters="zookeeper.connect" in load_properties(file))
    jaas = mounted.bitnami_file("kafka_jaas.conf") or mounted.existing(mounted.BITNAMI_JAAS)
    if jaas is not None and _JAAS_FILE not in settings_of(file, overrides).keys:
        overrides[_JAAS_FILE] = jaas
    is_chosen = is_bitnamis or file == mounted.existing(mounted.APACHE_FILE)
    return _serve(file, settings_of(file, overrides, is_chosen=is_chosen))


def _serve(file: str | None, settings: Settings) -> int:
    from kbroker.cli import serve

    from .readiness import Announcer

    if file is not None:
        logging.getLogger("kbroker.image").info("reading %s", file)
    mounted.report_unread(file)
    os.environ.pop(mounted.BITNAMI_VARIABLE, None)  # or `serve` would call it ignored
    report_unused_variables()
    _warn_of_replicas(settings.keys)
    check_log_directories(settings.keys)
    if cluster_id_from(os.environ) is None and any(map(settings.keys.get, _QUORUM_KEYS)):
        os.environ["CLUSTER_ID"] = IMAGE_CLUSTER_ID
    parser = argparse.ArgumentParser()
    serve.add_arguments(parser)
    parser.set_defaults(is_in_image=True)
    with contextlib.redirect_stdout(Announcer(sys.stdout, settings.keys)):
        return serve.run(parser.parse_args(settings.options))


def _warn_of_replicas(keys: Mapping[str, str]) -> None:
    """Warn where confluent-local would use one replica, but Apache's image and ours use three."""
    is_for_bitnami = any(map(is_of_bitnami, os.environ))
    if is_only_controller(keys) and OFFSETS_REPLICAS not in keys and not is_for_bitnami:
        logging.getLogger("kbroker.image").warning(
            "as in Apache Kafka, groups and transactions work only once three brokers have joined. "
            "For a single node, set KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1, "
            "KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1 and "
            "KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1"
        )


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
    parser.set_defaults(variables=[])
    commands = parser.add_subparsers(dest="command", required=True)
    run = commands.add_parser("run", prog="run")
    run.add_argument("variables", nargs="*", metavar="NAME=VALUE")
    commands.add_parser("setup")
    commands.add_parser("configure").add_argument("file")
    serve = commands.add_parser("serve", prog="kafka-server-start")
    serve.add_argument("file")
    for each in (run, serve):
        each.add_argument("--override", action="append", default=[], metavar="KEY=VALUE")
    return parser
