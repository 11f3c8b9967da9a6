"""The parts that `kbroker topics export`, `load` and `copy` share."""

import sys
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.cli.shared.options.arguments import parse_settings
from kbroker.cli.shared.records.decoding import DEFAULT_URL, registry_url
from kbroker.cli.shared.remote import (
    BOOTSTRAP_DEFAULT,
    bootstrap_of,
    command_config_of,
    existing_topics,
)
from kbroker.cli.shared.streams.output import escape_controls
from kbroker.cli.shared.times import parse_time_ms
from kbroker.client.errors import BrokerError
from kbroker.client.records.framing import IdFinder
from kbroker.client.records.reading import BEGINNING, END
from kbroker.common.inputs import UserError
from kbroker.common.text import count_text, suggestion
from kbroker.services.registry import SCHEMAS_TOPIC, require_registry
from kbroker.wire.errors import ErrorCode

from .source import Selection, slices_of

if TYPE_CHECKING:
    import argparse
    from collections.abc import Collection

    from kbroker.client.cluster import Cluster
    from kbroker.services.registry.decoding import Decoder
    from kbroker.services.registry.exporting import SchemaExport
    from kbroker.storage.record.scanner import Columns

    from .source import Slice
    from .target import Target

_LOCAL_BOOTSTRAPS: Final = (BOOTSTRAP_DEFAULT, "localhost:9092")


def warn(text: str) -> None:
    print(escape_controls(text), file=sys.stderr)


def selection_of(arguments: argparse.Namespace) -> Selection:
    """Raise UserError for an invalid time."""
    since, until = arguments.since, arguments.until
    selection = Selection(
        BEGINNING if since is None else parse_time_ms(since, "--since"),
        END if until is None else parse_time_ms(until, "--until"),
        arguments.last,
    )
    if until is not None and selection.since >= selection.until:
        raise UserError("--since must be before --until.")
    return selection


async def chosen_slices(
    cluster: Cluster, arguments: argparse.Namespace, selection: Selection
) -> list[Slice]:
    if not (topics := await existing_topics(cluster, arguments.topics)):
        raise UserError("The cluster has no topics, except for internal ones.")
    return await slices_of(cluster, topics, selection, warn)


def new_names(arguments: argparse.Namespace, topics: Collection[str]) -> dict[str, str]:
    """Return the name that each topic gets. Raises UserError if --rename names another."""
    renamed = parse_settings(arguments.rename, "--rename")
    for old in (each for each in renamed if each not in topics):
        raise UserError(f"--rename: there is no topic {old!r} here.{suggestion(old, topics)}")
    return {each: renamed.get(each, each) for each in topics}


def print_stored(verb: str, target: Target, schema_count: int) -> None:
    for topic in target.topics.values():
        print(
            escape_controls(f"{verb} {count_text(topic.stored_count, 'record')} into {topic.name}.")
        )
    if schema_count:
        print(f"{verb} {count_text(schema_count, 'schema')}.")


def default_registry(bootstrap: str) -> str | None:
    """Return the default URL, unless the registry there would be that of another cluster."""
    return DEFAULT_URL if bootstrap in _LOCAL_BOOTSTRAPS else None


async def source_registry(cluster: Cluster, arguments: argparse.Namespace) -> Decoder | None:
    """Return the registry to export from. The default one need not run, unless it has schemas."""
    if arguments.keep_schema_ids:
        if arguments.registry_url is not None:
            raise UserError("--keep-schema-ids cannot be combined with --registry-url.")
        return None
    try:
        is_used = registry_url(arguments) is not None or await cluster.has_topic(SCHEMAS_TOPIC)
    except BrokerError as error:
        if error.code is not ErrorCode.TOPIC_AUTHORIZATION_FAILED:
            raise
        is_used = False
    return registry_of(arguments) if is_used else None


def registry_of(arguments: argparse.Namespace) -> Decoder | None:
    """Return the client of the registry that belongs to --bootstrap, if one is known."""
    if (url := registry_url(arguments) or default_registry(bootstrap_of(arguments))) is None:
        return None
    from kbroker.services.registry.login import client_login

    return registry_at(url, client_login(command_config_of(arguments)))


def registry_at(url: str, login: bytes | None) -> Decoder:
    require_registry("A topic with schemas")
    from kbroker.services.registry.decoding import Decoder

    return Decoder(url, login or b"")


class SourceSchemas:
    """Gives the seed's lines for the schemas of topics and records. Raises UserError."""

    def __init__(self, registry: Decoder | None, *, keeps_ids: bool) -> None:
        self.count = 0  # of the schemas
        self._keeps_ids = keeps_ids
        self._finders: dict[str, IdFinder] = {}
        self._export: SchemaExport | None = None
        if registry is not None:
            from kbroker.services.registry.exporting import SchemaExport

            self._export = SchemaExport(registry, warn)

    async def of_topic(self, topic: str) -> list[dict[str, Any]]:
        if self._export is None:
            return []
        find = self._export.of_topic
        return self._counted(await trio.to_thread.run_sync(find, topic, abandon_on_cancel=True))

    async def of_records(self, topic: str, columns: Columns) -> list[dict[str, Any]]:
        finder = self._finders.setdefault(topic, IdFinder())
        if self._keeps_ids or not (found := finder.new_in(columns)):
            return []
        if self._export is not None:
            find = self._export.of_ids
            lines = await trio.to_thread.run_sync(find, topic, found, abandon_on_cancel=True)
            return self._counted(lines)
        for part, schema_id, _, is_likely in found:
            if is_likely:
                raise UserError(
                    f"The {part}s of {topic!r} seem to have the schema id {schema_id}. To take "
                    "their schemas too, add --registry-url URL. To go without them, add "
                    "--keep-schema-ids."
                )
        return []

    def _counted(self, lines: list[dict[str, Any]]) -> list[dict[str, Any]]:
        self.count += sum("subject" in each for each in lines)
        return lines
