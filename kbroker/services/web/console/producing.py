"""Produces a record, which may take its key, value or headers from a stored one."""

from typing import Annotated, Final

from kbroker.client.record_json.forms import SchemaContext
from kbroker.client.record_json.notes import Notes
from kbroker.harness.control.entry_parsing import parse_given
from kbroker.harness.control.errors import ControlError, InvalidArgument, unknown
from kbroker.harness.control.operations.parameters import OnlyPartition, Topic
from kbroker.harness.control.operations.records import partitions_of
from kbroker.harness.control.operations.writing import write_records
from kbroker.harness.control.signatures import About, Operation

from .context import Context
from .records import find
from .topics import parse_pairs

_KEPT: Final = ("key", "value", "headers")
_FIND: Final = Operation(find)


async def produce(
    context: Context,
    topic: Topic,
    record: Annotated[list[object], About("[key, value], each as in a seed file")],
    headers: Annotated[str, About("lines of NAME=VALUE")] = "",
    partition: OnlyPartition = None,
    key_subject: Annotated[str | None, About("the key is JSON for this subject")] = None,
    key_message: Annotated[str | None, About("the key's Protobuf message")] = None,
    value_subject: Annotated[str | None, About("the value is JSON for this subject")] = None,
    value_message: Annotated[str | None, About("the value's Protobuf message")] = None,
    more: Annotated[dict[str, object] | None, About("other fields, as in a seed file")] = None,
    source: Annotated[dict[str, object] | None, About("a topic, partition and offset")] = None,
    keep: Annotated[list[str] | None, About("the parts to take from the source")] = None,
) -> None:
    """Write one record to a topic that exists."""
    if len(record) != 2:
        raise InvalidArgument("record must be [key, value].")
    fields = {"key": record[0], "value": record[1], "partition": partition}
    fields |= {"key_subject": key_subject, "key_message": key_message}
    fields |= {"value_subject": value_subject, "value_message": value_message}
    fields |= {"headers": parse_pairs(headers, "header"), **(more or {})}
    schemas = SchemaContext(topic, context.encode is not None)
    given = parse_given(fields, "The record", schemas, Notes())
    for name in (each for each in keep or () if each not in _KEPT):
        raise unknown("part", name, _KEPT)
    may_keep_partition = given.partition is None and (source or {}).get("topic") == topic
    stored = None
    if keep or may_keep_partition:
        stored = (await find(context, **_FIND.checked(source or {}))).record
        given = given._replace(**{name: getattr(stored, name) for name in keep or ()})
    if given.unencoded:
        if context.encode is None:
            raise ControlError("A subject needs --registry, or kbroker console --registry-url URL.")
        (given,) = await context.encode([given])
    # Clients hash keys differently, and compaction replaces a value only within its partition.
    if may_keep_partition and stored is not None and stored.key == given.key:
        given = given._replace(partition=stored.partition)
    await partitions_of(context.cluster, topic, partition)
    await write_records(context.cluster, topic, [given])
