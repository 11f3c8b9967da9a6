"""`kafka-delete-records`: deletes the records before the offsets in a JSON file."""

import json
from typing import TYPE_CHECKING

from kbroker.client.admin.topics import delete_records
from kbroker.client.errors import BrokerError
from kbroker.common.inputs import UserError
from kbroker.wire.errors import ErrorCode

from .options import Syntax, parse
from .session import admin_target, exception_text, with_cluster

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.cluster import Cluster, TopicPartition

SYNTAX = Syntax("kafka-delete-records", values="bootstrap-server command-config offset-json-file")
_FORMAT = '{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "offset": 5}]}'


def run(words: Sequence[str]) -> int:
    options = parse(SYNTAX, words)
    target, offsets = admin_target(options), _read(options.required("offset-json-file"))

    failed = []

    async def delete(cluster: Cluster) -> None:
        print("Executing records delete operation\nRecords delete operation completed:")
        for (topic, index), offset in offsets.items():
            outcome = await _delete(cluster, topic, index, offset)
            if isinstance(outcome, str):
                failed.append((topic, index))
            result = f"{'error' if isinstance(outcome, str) else 'low_watermark'}: {outcome}"
            print(f"partition: {topic}-{index}\t{result}")

    with_cluster(target, delete)
    return 1 if failed else 0  # Kafka's tool always exits with 0


async def _delete(cluster: Cluster, topic: str, index: int, offset: int) -> int | str:
    """Return the new low watermark, or the text of an error."""
    try:
        exists = await cluster.has_topic(topic) and index < len(cluster.topics[topic].partitions)
    except BrokerError as refusal:
        return exception_text(refusal.code)
    if not exists:
        return exception_text(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    outcomes = await delete_records(cluster, {(topic, index): offset})
    for error in outcomes.failures:
        return exception_text(error.code) if isinstance(error, BrokerError) else str(error)
    return outcomes.done[topic, index]


def _read(path: str) -> dict[TopicPartition, int]:
    """Return the offsets in a file. Raises UserError unless all of it is valid."""
    try:
        with open(path, encoding="utf-8") as file:
            content = json.load(file)
    except OSError as error:
        raise UserError(f"Cannot read {path}: {error.strerror}.") from error
    except (ValueError, RecursionError) as error:
        raise UserError(f"{path} is not valid JSON: {error}.") from error
    is_known = isinstance(content, dict) and content.get("version", 1) == 1
    entries = content.get("partitions") if is_known else None
    if not isinstance(entries, list) or not all(map(_is_entry, entries)):
        raise UserError(f"{path} must have the form {_FORMAT}.")
    offsets: dict[TopicPartition, int] = {}
    for entry in entries:
        topic, index = entry["topic"], entry["partition"]
        if (topic, index) in offsets:
            raise UserError(
                f"Offset json file contains duplicate topic partitions: {topic}-{index}"
            )
        offsets[topic, index] = entry["offset"]
    return offsets


def _is_entry(entry: object) -> bool:
    if not isinstance(entry, dict) or not isinstance(entry.get("topic"), str):
        return False
    index, offset = entry.get("partition"), entry.get("offset")
    return type(index) is int and type(offset) is int and 0 <= index < 2**31 and abs(offset) < 2**63
