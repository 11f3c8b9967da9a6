"""`kafka-consumer-groups`: lists, describes and deletes groups, and changes their offsets.

Like Kafka's tool, it reports a failed action on standard output. Unlike that tool, it then exits
with 1, except for describing or deleting a group that does not exist.
"""

from functools import partial
from typing import TYPE_CHECKING

from kbroker.cli.shared.options.arguments import parse_partitions
from kbroker.cli.shared.remote import check_complete
from kbroker.client.admin.group_offsets import delete_group, delete_offsets
from kbroker.client.errors import BrokerError
from kbroker.common.inputs import UserError
from kbroker.common.java_order import hash_map_order, string_hash
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.wire.errors import ErrorCode

from . import group_descriptions, group_resets
from .group_selection import Reported, chosen_names, consumer_groups, print_error
from .options import UNSUPPORTED, Syntax, parse
from .session import admin_target, exception_text, reason_of, with_cluster

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.client.admin.groups import GroupListing
    from kbroker.client.cluster import Cluster, TopicPartition

    from .options import Options

ACTIONS = ("list", "describe", "delete", "reset-offsets", "delete-offsets")
SYNTAX = Syntax(
    "kafka-consumer-groups",
    flags=f"{' '.join(ACTIONS)} all-groups all-topics members offsets verbose dry-run execute "
    "export to-earliest to-latest to-current",
    values="bootstrap-server command-config timeout group topic to-offset to-datetime by-duration "
    "shift-by from-file",
    optional="state type",
    unsupported={**UNSUPPORTED, "validate-regex": "Subscribe with the expression to check it."},
)
TIMEOUT_MS = 30_000
FILTER_VALUES = {
    "state": "Empty Stable PreparingRebalance CompletingRebalance Assigning Reconciling Dead",
    "type": "Classic Consumer",
}
PARTITION_ERRORS = (
    ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
)


def run(words: Sequence[str]) -> int:
    options = parse(SYNTAX, words)
    action = options.one_of(*ACTIONS)
    _check(options, action)
    timeout_ms = options.number("timeout")
    patience_s = max(TIMEOUT_MS if timeout_ms is None else timeout_ms, 0) / 1000
    target = admin_target(options)._replace(patience_s=patience_s)
    if action == "reset-offsets":
        task = group_resets.Reset(options).run
    else:
        task = partial(
            {
                "list": _list,
                "describe": group_descriptions.describe,
                "delete": _delete,
                "delete-offsets": _delete_offsets,
            }[action],
            options=options,
        )
    try:
        with_cluster(target, task)
    except group_resets.Misuse:
        raise
    except Reported:
        return 1
    except UserError as error:
        print_error(f"Executing consumer group command failed due to {reason_of(error)}")
        # Scripts describe a group again and again while they wait for it.
        return 0 if isinstance(error, group_descriptions.NoSuchGroup) else 1
    return 0


def _check(options: Options, action: str) -> None:
    options.exclude("group", "all-groups", "list")
    options.exclude("topic", "list", "describe", "delete")
    if action == "list":
        for name in FILTER_VALUES:
            _filter(options, name)
    elif action == "delete-offsets":
        options.required("group")
        if not [parse_partitions(text, "--topic") for text in options.all("topic")]:
            raise UserError("Option [delete-offsets] takes the following options: [topic], [group]")
    elif not options.among("group", "all-groups"):
        raise UserError(f"Option [{action}] takes one of these options: [all-groups], [group]")
    if action == "describe":
        options.exclude("members", "offsets", "state")
        options.exclude("offsets", "state")
        if options.all("state"):
            raise UserError("Option [describe] does not take a value for [state]")


def _filter(options: Options, name: str) -> list[str]:
    """Return the states or types that --list selects, in lower case."""
    valid, text = FILTER_VALUES[name].lower().split(), options.get(name)
    chosen = [each.strip().lower() for each in text.split(",")] if text else valid
    if not set(chosen) <= set(valid):
        listed = ", ".join(FILTER_VALUES[name].split())
        raise UserError(f"Invalid {name} list '{text}'. Valid {name}s are: {listed}")
    return chosen


async def _list(cluster: Cluster, options: Options) -> None:
    states, types = _filter(options, "state"), _filter(options, "type")
    groups = [
        group
        for group in await consumer_groups(cluster)
        if group.state.lower() in states and (group.type or "classic") in types
    ]
    _print_groups(groups, options.among("type", "state"))
    await check_complete(cluster, CONSUMER_OFFSETS, "Groups")


def _print_groups(groups: Sequence[GroupListing], columns: Sequence[str]) -> None:
    if not columns:
        for group in groups:
            print(group.group_id)
        return
    width = max([15, *(len(group.group_id) for group in groups)]) + 10
    print("GROUP".ljust(width), *(name.upper().ljust(20) for name in columns))
    for group in groups:
        cells = {"type": group.type.capitalize(), "state": group.state}
        print(group.group_id.ljust(width), *(cells[name].ljust(20) for name in columns))


async def _delete(cluster: Cluster, options: Options) -> None:
    deleted, failed = [], {}
    for name in await chosen_names(cluster, options):
        try:
            await cluster.retry(partial(delete_group, cluster, name))
            deleted.append(name)
        except BrokerError as error:
            failed[name] = error
    if not failed:
        print(f"Deletion of requested consumer groups ({_quoted(deleted)}) was successful.")
        return
    print_error("Deletion of some consumer groups failed:")
    for name in hash_map_order(failed, string_hash):
        print(f"* Group '{name}' could not be deleted due to: {exception_text(failed[name].code)}")
    if deleted:
        print(f"\nThese consumer groups were deleted successfully: {_quoted(deleted)}")
    _check_gone(error.code for error in failed.values())


def _check_gone(codes: Iterable[ErrorCode]) -> None:
    """Raise Reported if a deletion has failed. A group that never existed is gone as well."""
    if set(codes) - {ErrorCode.NONE, ErrorCode.GROUP_ID_NOT_FOUND}:
        raise Reported


def _quoted(names: Iterable[str]) -> str:
    return ", ".join(f"'{name}'" for name in hash_map_order(list(names), string_hash))


async def _delete_offsets(cluster: Cluster, options: Options) -> None:
    group = options.required("group")
    results: dict[TopicPartition, ErrorCode] = {}
    for topic, indexes in (parse_partitions(text, "--topic") for text in options.all("topic")):
        if indexes is None and not await cluster.has_topic(topic):
            results[topic, -1] = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            continue
        for index in indexes or range(len(cluster.topics[topic].partitions)):
            results[topic, index] = await _deletion(cluster, group, [(topic, index)])
    codes = [code for (_, index), code in results.items() if index >= 0]
    # Without any partition, the request still shows whether the group exists.
    first = next(filter(None, codes or [await _deletion(cluster, group, [])]), None)
    if first is None:
        print(f"Request succeeded for deleting offsets from group {group}.")
    elif first in PARTITION_ERRORS:
        print_error("Encountered some partition-level error, see the follow-up details.")
    else:
        print_error(first.message or first.name)
    width = max([15, *(len(topic) for topic, _ in results)])
    print(f"\n{'TOPIC':{width}} {'PARTITION':10} {'STATUS':15}")
    for topic, index in sorted(results, key=lambda each: f"{each[0]}{each[1]}"):
        code = results[topic, index]
        status = f"Error: {exception_text(code)}" if code else "Successful"
        print(f"{topic:{width}} {'-' if index < 0 else index:<10} {status:15}")
    if first is not ErrorCode.GROUP_ID_NOT_FOUND:
        _check_gone(results.values())


async def _deletion(cluster: Cluster, group: str, partitions: list[TopicPartition]) -> ErrorCode:
    """Delete a group's offsets, and return the broker's final error code."""

    async def attempt() -> ErrorCode:
        try:
            await delete_offsets(cluster, group, partitions)
        except BrokerError as error:
            # An unknown partition counts as retriable, but the user has named this one.
            if error.code in PARTITION_ERRORS or not error.code.retriable:
                return error.code
            raise
        return ErrorCode.NONE

    return await cluster.retry(attempt)
