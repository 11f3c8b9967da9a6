"""`kbroker topics copy`: an export and its load in one step, without JSON.

Large batches are sent as they were stored, unless a schema id in them changes.
"""

from itertools import repeat
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.cli.shared.remote import Access, access_of, parse_bootstrap, with_cluster
from kbroker.cli.shared.streams.progress import meter
from kbroker.client.cluster import connect
from kbroker.client.command_config import connect_with
from kbroker.client.records.needs import Needs
from kbroker.client.records.ranges import RangeReader
from kbroker.client.records.renumbering import Renumbering
from kbroker.common.inputs import UserError
from kbroker.storage.record.batch import NO_TIMESTAMP

from .source import pieces_of
from .target import Target
from .transfer import (
    SourceSchemas,
    chosen_slices,
    default_registry,
    new_names,
    print_stored,
    registry_at,
    selection_of,
    source_registry,
    warn,
)

if TYPE_CHECKING:
    import argparse

    from kbroker.client.cluster import Cluster
    from kbroker.harness.control.seed import SeedReader
    from kbroker.services.registry.decoding import Decoder
    from kbroker.services.registry.loading import RemoteRegistrar
    from kbroker.storage.record.scanner import New

    from .source import Piece, Selection, Slice
    from .target import TargetTopic

# A request takes one batch of a partition, so smaller batches are faster to join.
WHOLE_BATCH_BYTES_MIN: Final = 64 * 1024


def run(arguments: argparse.Namespace) -> None:
    selection = selection_of(arguments)
    if arguments.keep_schema_ids and arguments.to_registry_url is not None:
        raise UserError("--keep-schema-ids cannot be combined with --to-registry-url.")
    is_within = arguments.to_bootstrap is None
    option = "--bootstrap" if is_within else "--to-bootstrap"
    addresses = parse_bootstrap(_target_access(arguments).bootstrap, option)
    config = arguments.to_command_config

    async def copy(source: Cluster) -> None:
        if is_within and config is None:
            await _copy(source, source, arguments, selection)
            return
        async with connect(addresses, connect_with(config)) as cluster:
            await _copy(source, cluster, arguments, selection)

    with_cluster(arguments, copy)


def _target_access(arguments: argparse.Namespace) -> Access:
    if arguments.to_bootstrap is not None:
        return Access(arguments.to_bootstrap, arguments.to_command_config)
    bootstrap, config = access_of(arguments)
    return Access(bootstrap, arguments.to_command_config or config)


async def _copy(
    source: Cluster, cluster: Cluster, arguments: argparse.Namespace, selection: Selection
) -> None:
    slices = await chosen_slices(source, arguments, selection)
    names = new_names(arguments, [each.topic.name for each in slices])
    is_within = arguments.to_bootstrap is None
    for old in (each for each in names.values() if is_within and each in names):
        raise UserError(
            f"Topic {old!r} would be both read and written. Add --rename {old}=NEW, or name "
            "another cluster with --to-bootstrap."
        )
    target = Target(cluster, _target_access(arguments), warn, appends=arguments.append)
    for each in slices:
        wanted = each.topic._replace(name=names[each.topic.name])
        target.add(wanted, wanted.partitions, may_expire=arguments.allow_expired)
    await target.check()

    registry = await source_registry(source, arguments)
    if registry is None and arguments.to_registry_url is not None:
        raise UserError("--to-registry-url needs the source's registry. Add --registry-url URL.")
    other = None if registry is None else _target_registry(arguments, registry)
    # In the same registry the ids are right as they are.
    has_same_ids = is_within and registry is None
    schemas = SourceSchemas(registry, keeps_ids=arguments.keep_schema_ids or has_same_ids)
    work = _Copying(source, schemas, _TargetSchemas(other, names))
    for name in names:
        await work.target_schemas.add(await schemas.of_topic(name))
    async with target.writing():
        await work.run([(each, target.topics[names[each.topic.name]]) for each in slices])
    print_stored("Copied", target, schemas.count)


def _target_registry(arguments: argparse.Namespace, source: Decoder) -> Decoder | None:
    from kbroker.local.secure.registry import USER_INFO_KEY
    from kbroker.services.registry.login import login_in

    url = arguments.to_registry_url
    if arguments.to_bootstrap is not None:
        url = url or default_registry(arguments.to_bootstrap)
    elif url is None:
        return source
    if url is None:
        return None
    registry = registry_at(url, login_in(arguments.to_command_config))
    registry.login_place = f"--to-registry-url, or as {USER_INFO_KEY} in --to-command-config"
    return registry


class _TargetSchemas:
    """Registers the lines that an export would have, as a load does. Raises UserError."""

    def __init__(self, registry: Decoder | None, names: dict[str, str]) -> None:
        self._registry = registry
        self._names = names
        self._loading: tuple[SeedReader, RemoteRegistrar] | None = None
        self.renumberings = dict.fromkeys(names, Renumbering({}))

    async def add(self, lines: list[dict[str, Any]]) -> None:
        if lines:
            await trio.to_thread.run_sync(self._add, lines, abandon_on_cancel=True)

    def _add(self, lines: list[dict[str, Any]]) -> None:
        from kbroker.harness.control.seed import SeedReader
        from kbroker.services.registry.loading import RemoteRegistrar

        if self._registry is None:
            raise UserError(
                "The topics have schemas. Name the target's registry with --to-registry-url URL, "
                "even if it is the source's."
            )
        if self._loading is None:
            registrar = RemoteRegistrar(self._registry, self._names)
            self._loading = SeedReader(has_registry=True), registrar
        seed, registrar = self._loading
        for line in lines:
            where = f"Schema {line.get('id')} of subject {line.get('subject')!r}"
            seed.add_line(line, where, "", len(seed.schemas))
            if (topic := line.get("topic")) is None:
                registrar.add(seed.schemas[-1])
            else:
                self.renumberings[topic] = registrar.renumbering(seed.schema_uses[topic])


class _Copying:
    def __init__(self, source: Cluster, schemas: SourceSchemas, other: _TargetSchemas) -> None:
        self.target_schemas = other
        self._source = source
        self._schemas = schemas

    async def run(self, pairs: list[tuple[Slice, TargetTopic]]) -> None:
        done = records = size_bytes = 0
        total = sum(each.offset_count for each, _ in pairs)
        with meter("copy", total, other_is_terminal=False) as progress:
            for each, topic in pairs:
                reader = RangeReader(self._source, each.starts, each.ends)
                done += each.offset_count
                needs = Needs()
                while reader.offsets_left:
                    for piece in pieces_of(await reader.read(), each.ends):
                        await self._write(piece, topic, needs)
                        records += len(piece.columns[0])
                        size_bytes += piece.size_bytes
                    progress.update(done - reader.offsets_left, records, size_bytes)

    async def _write(self, piece: Piece, topic: TargetTopic, needs: Needs) -> None:
        (name, index), codec = piece.batches[0].where, piece.batches[0].header.codec
        _, timestamps, keys, values, headers = piece.columns
        await self.target_schemas.add(await self._schemas.of_records(name, piece.columns))
        fields = (keys, values, headers, timestamps, repeat(index), repeat(()))
        records: list[New] = list(zip(*fields, strict=False))
        needs.add(_undated(records) if NO_TIMESTAMP in timestamps else records, piece.size_bytes)
        await topic.admit(needs)
        renumbering = self.target_schemas.renumberings[name]
        sizes = [len(each.content) for each in piece.batches]
        is_large = sum(sizes) >= WHOLE_BATCH_BYTES_MIN * len(sizes)
        if is_large and max(sizes) <= topic.batch_bytes_max and not renumbering and piece.is_intact:
            await topic.write_batches([each.content for each in piece.batches], index)
        else:
            await topic.write(renumbering.applied(records) if renumbering else records, codec)


def _undated(records: list[New]) -> list[New]:
    """Replace NO_TIMESTAMP with None, or it would hide the oldest real timestamp."""
    return [(*r[:3], None, *r[4:]) if r[3] == NO_TIMESTAMP else r for r in records]
