"""`kbroker topics export`: prints topics as a seed that needs no other file."""

import sys
from itertools import repeat
from typing import TYPE_CHECKING, Any

import msgspec

from kbroker.cli.shared.remote import with_cluster
from kbroker.cli.shared.streams.progress import meter
from kbroker.client.record_json.forms import EXPORT_BEGIN, EXPORT_END, TIMESTAMP_TYPES, bytes_json
from kbroker.client.records.ranges import RangeReader
from kbroker.common.inputs import UserError
from kbroker.common.text import count_text

from .source import pieces_of
from .transfer import SourceSchemas, chosen_slices, selection_of, source_registry, warn

if TYPE_CHECKING:
    import argparse
    from collections.abc import Iterable, Sequence

    from kbroker.client.cluster import Cluster

    from .source import Piece, Selection

_ENCODER = msgspec.json.Encoder()


class _Line(msgspec.Struct, gc=False):
    """A record with the fields of `consume --json`."""

    topic: str
    partition: int
    offset: int
    timestamp: int
    timestamp_type: str
    key: Any
    value: Any
    headers: Any


def run(arguments: argparse.Namespace) -> None:
    selection = selection_of(arguments)
    # Before anything can fail, since an empty file would pass for a seed.
    _print([EXPORT_BEGIN])
    with_cluster(arguments, lambda cluster: _export(cluster, arguments, selection))


async def _export(cluster: Cluster, arguments: argparse.Namespace, selection: Selection) -> None:
    slices = await chosen_slices(cluster, arguments, selection)
    registry = await source_registry(cluster, arguments)
    schemas = SourceSchemas(registry, keeps_ids=arguments.keep_schema_ids)
    for name, count, configs in (each.topic for each in slices):
        # Only the ids that a later line lists are those of schemas, so a load need not guess.
        topic = {"topic": name, "partitions": count, "configs": configs, "keep_schema_ids": True}
        _print([*await schemas.of_topic(name), topic])
    done = records = size_bytes = 0
    total = sum(each.offset_count for each in slices)
    with meter("export", total, other_is_terminal=sys.stdout.isatty()) as progress:
        for each in slices:
            reader = RangeReader(cluster, each.starts, each.ends)
            done += each.offset_count
            while reader.offsets_left:
                for piece in pieces_of(await reader.read(), each.ends):
                    _print(await schemas.of_records(each.topic.name, piece.columns))
                    size_bytes += _print_records(piece)
                    records += len(piece.columns[0])
                progress.update(done - reader.offsets_left, records, size_bytes)
    _print([EXPORT_END])
    sys.stdout.buffer.flush()
    if sys.stderr.isatty():
        warn(
            f"Exported {count_text(len(slices), 'topic')}, {count_text(records, 'record')} and "
            f"{count_text(schemas.count, 'schema')}."
        )


def _print_records(piece: Piece) -> int:
    offsets, timestamps, keys, values, headers = piece.columns
    (topic, index), header = piece.batches[0].where, piece.batches[0].header
    kinds = repeat(TIMESTAMP_TYPES[header.timestamp_type])
    pairs: Sequence[object] = headers
    if any(headers):
        pairs = [[(name, bytes_json(content)) for name, content in each] for each in headers]
    contents = (_texts(keys), _texts(values), pairs)
    columns = (repeat(topic), repeat(index), offsets, timestamps, kinds, *contents)
    try:
        return _print(map(_Line, *columns, strict=False))
    except UnicodeEncodeError as error:
        raise UserError(
            f"A header of {topic}-{index} at or after offset {offsets[0]} has a name that is not "
            "UTF-8, which a seed cannot hold. `kbroker topics copy` keeps it."
        ) from error


def _texts(contents: list[bytes | None]) -> list[Any]:
    try:
        return list(map(bytes.decode, contents))  # type: ignore[arg-type]
    except TypeError, UnicodeDecodeError:  # one is null or binary
        return list(map(bytes_json, contents))


def _print(lines: Iterable[object]) -> int:
    return sys.stdout.buffer.write(_ENCODER.encode_lines(lines))
