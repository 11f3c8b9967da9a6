"""`kbroker topics`: create, alter and delete topics.

The other actions are in modules of their own.
"""

import sys
from typing import TYPE_CHECKING

from kbroker.cli.shared.options.arguments import add_action, add_actions, at_least, parse_settings
from kbroker.cli.shared.remote import add_bootstrap, with_cluster
from kbroker.cli.shared.streams.output import add_json
from kbroker.cli.shared.streams.questions import agrees, is_attended
from kbroker.client.admin.topics import LOSSES, add_partitions, create_topic, delete_topic
from kbroker.client.errors import BrokerError, ClientError
from kbroker.common.inputs import UserError, parse_topic
from kbroker.common.text import count_text
from kbroker.system.tuning import import_without_collection, tuned_for_throughput
from kbroker.wire.errors import ErrorCode

from . import delete_records, describe, offsets, transfer_options

if TYPE_CHECKING:
    import argparse

    from kbroker.cli.shared.options.arguments import Actions
    from kbroker.client.cluster import Cluster
    from kbroker.common.inputs import TopicArgument

_CREATE_EPILOG = """\
examples:
  kbroker topics create orders:3:retention.ms=3600000 payments
  kbroker topics create audit --partitions 6 --replicas 3 --config cleanup.policy=compact
"""
_DELETE_EPILOG = """\
At a terminal, the command asks before it deletes an internal topic, such as _schemas.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    _add_create(actions)
    describe.add_list(actions)
    describe.add_describe(actions)
    alter = add_action(
        actions, "alter", "add partitions to a topic", "kbroker topics alter orders --partitions 6"
    )
    alter.add_argument("topic", metavar="TOPIC", help="the topic to change")
    alter.add_argument(
        "--partitions",
        type=at_least(1),
        metavar="N",
        required=True,
        help="the new number of partitions",
    )
    delete = add_action(actions, "delete", "delete topics", epilog=_DELETE_EPILOG)
    delete.add_argument("topics", metavar="TOPIC", nargs="+", help="the topics to delete")
    delete.add_argument("--if-exists", action="store_true", help="ignore topics that do not exist")
    offsets.add_offsets(actions)
    delete_records.add_delete_records(actions)
    transfer_options.add_transfers(actions)
    for action in actions.choices.values():
        add_bootstrap(action)
    for name in ("list", "describe", "offsets"):
        add_json(actions.choices[name])


def _add_create(actions: Actions) -> None:
    create = add_action(actions, "create", "create topics", epilog=_CREATE_EPILOG)
    create.add_argument(
        "topics", metavar="TOPIC[:PARTITIONS[:KEY=VALUE,...]]", nargs="+", help="one or more"
    )
    create.add_argument(
        "--partitions",
        type=at_least(1),
        metavar="N",
        help="the number of partitions (default: set by the broker)",
    )
    create.add_argument(
        "--replicas",
        "--replication-factor",
        type=at_least(1),
        metavar="N",
        help="the replication factor (default: set by the broker)",
    )
    create.add_argument(
        "--config",
        metavar="KEY=VALUE",
        action="append",
        default=[],
        help="set a configuration key of the topics; can be repeated",
    )
    create.add_argument(
        "--if-not-exists", action="store_true", help="ignore topics that already exist"
    )
    create.add_argument(
        "--validate-only",
        action="store_true",
        help="only check whether the topics could be created, and create nothing",
    )


def run(arguments: argparse.Namespace) -> int:
    match arguments.action:
        case "create":
            _create(arguments)
        case "list":
            with_cluster(arguments, lambda cluster: describe.list_topics(cluster, arguments))
        case "describe":
            with_cluster(arguments, lambda cluster: describe.describe_topics(cluster, arguments))
        case "alter":
            with_cluster(arguments, lambda cluster: _alter(cluster, arguments))
        case "delete":
            _confirm_deletion(arguments.topics)
            with_cluster(arguments, lambda cluster: _delete(cluster, arguments))
        case "offsets":
            offsets.run(arguments)
        case "delete-records":
            delete_records.run(arguments)
        case "export" | "load" | "copy":  # the other actions need none of their imports
            _transfer(arguments)
    return 0


def _transfer(arguments: argparse.Namespace) -> None:
    try:
        with tuned_for_throughput():
            import_without_collection(f"{__name__}.{arguments.action}").run(arguments)
    except MemoryError:
        raise UserError(
            "A record does not fit into the memory that this process may use. It needs several "
            "times its size."
        ) from None


def _create(arguments: argparse.Namespace) -> None:
    configs = parse_settings(arguments.config, "--config")
    wanted = [parse_topic(text, "") for text in arguments.topics]
    with_cluster(arguments, lambda cluster: _create_all(cluster, arguments, wanted, configs))


async def _create_all(
    cluster: Cluster,
    arguments: argparse.Namespace,
    wanted: list[TopicArgument],
    configs: dict[str, str],
) -> None:
    done = "Can create" if arguments.validate_only else "Created"
    failures = []
    for topic in wanted:
        try:
            created = await create_topic(
                cluster,
                topic.name,
                topic.partitions or arguments.partitions,
                arguments.replicas,
                configs | topic.configs,
                validate_only=arguments.validate_only,
            )
        except ClientError as error:
            if (
                arguments.if_not_exists
                and isinstance(error, BrokerError)
                and error.code is ErrorCode.TOPIC_ALREADY_EXISTS
            ):
                print(f"{topic.name} already exists.")
            else:
                failures.append(str(error))
            continue
        if created.partitions < 0:
            print(f"{done} {topic.name}.")
        else:
            print(
                f"{done} {topic.name}: {count_text(created.partitions, 'partition')}, "
                f"{count_text(created.replication_factor, 'replica')} each."
            )
    if failures:
        raise UserError(" ".join(failures))


async def _alter(cluster: Cluster, arguments: argparse.Namespace) -> None:
    before = len((await cluster.topic(arguments.topic, needs_leaders=False)).partitions)
    await add_partitions(cluster, arguments.topic, arguments.partitions)
    print(f"{arguments.topic} now has {arguments.partitions} partitions instead of {before}.")


def _confirm_deletion(names: list[str]) -> None:
    """Say what is lost with each internal topic. Raises UserError if a person does not agree."""
    for name in (each for each in names if each in LOSSES):
        print(f"{name} is an internal topic. {LOSSES[name]}", file=sys.stderr)
        if is_attended() and not agrees("Delete it?"):
            raise UserError("Nothing was deleted.")


async def _delete(cluster: Cluster, arguments: argparse.Namespace) -> None:
    failures = []
    for name in arguments.topics:
        try:
            await delete_topic(cluster, name)
            print(f"Deleted {name}.")
        except ClientError as error:
            if arguments.if_exists and not await cluster.has_topic(name):
                print(f"There is no topic {name!r}.")
            else:
                failures.append(str(error))
    if failures:
        raise UserError(" ".join(failures))
