"""The options and the help of `kbroker topics export`, `load` and `copy`."""

from typing import TYPE_CHECKING

from kbroker.cli.shared.options.arguments import add_action, at_least
from kbroker.cli.shared.times import TIME_FORMS

if TYPE_CHECKING:
    import argparse

    from kbroker.cli.shared.options.arguments import Actions

_EXPORT_EPILOG = """\
The output is a seed, for `kbroker topics load` and for `--seed`. It has the partitions, configs,
schemas and committed records that the topics had when the command started. See docs/moving.md.

The schemas are all versions of TOPIC-key and TOPIC-value, and those that they refer to or that the
records use. Offsets, groups, ACLs and the configs that depend on the source's brokers, such as
min.insync.replicas, are not moved. Without the right DescribeConfigs, no config is moved, and the
topic gets an unlimited retention.

examples:
  kbroker topics export orders payments > shop.jsonl
  kbroker topics export orders --last 100 --registry-url http://registry:8081 > orders.jsonl
"""
_LOAD_EPILOG = """\
The whole seed is checked before the first record is sent. Meanwhile its records wait in a temporary
file. If sending fails or is stopped, the topics that the command has created are deleted again.
Registered schemas stay. An export that was cut short is refused, and so are gaps and batches.

An empty topic gets the partitions and configs that it lacks. Configs that would refuse or change
the records, such as message.timestamp.type, take effect only afterwards. These changes, and a
longer retention, need the rights Alter and AlterConfigs.

examples:
  kbroker topics load shop.jsonl
  gunzip < orders.jsonl.gz | kbroker topics load --rename orders=orders-test
"""
_COPY_EPILOG = """\
This is `export` and `load` in one step. With --to-bootstrap, the target gets neither the source's
logins nor those in the environment.

examples:
  kbroker topics copy orders --rename orders=orders-test
  kbroker topics copy orders --since 1h --bootstrap staging:9092 --to-bootstrap 127.0.0.1:9092
"""


def add_transfers(actions: Actions) -> None:
    export = add_action(actions, "export", "print topics as a seed", epilog=_EXPORT_EPILOG)
    load = add_action(actions, "load", "load a seed into a running Kafka", epilog=_LOAD_EPILOG)
    copy = add_action(actions, "copy", "copy topics, also between clusters", epilog=_COPY_EPILOG)
    load.add_argument(
        "file", metavar="FILE", type=str, nargs="?", help="the seed (default: standard input)"
    )
    for each in (export, copy):
        _add_selection(each)
    for each in (load, copy):
        _add_target(each)
    for each in (export, load, copy):
        each.add_argument(
            "--registry-url",
            metavar="URL",
            help="the schema registry (default: $SCHEMA_REGISTRY_URL, else http://127.0.0.1:8081 "
            "for the default broker)",
        )
    for each in (export, copy):
        each.add_argument(
            "--keep-schema-ids",
            action="store_true",
            help="take no schemas, and leave the schema ids in records unchanged",
        )
    copy.add_argument(
        "--to-bootstrap",
        metavar="HOST:PORT[,HOST:PORT...]",
        help="the target's brokers (default: the source's)",
    )
    copy.add_argument(
        "--to-command-config", type=str, metavar="FILE", help="the target's --command-config"
    )
    copy.add_argument("--to-registry-url", metavar="URL", help="the target's --registry-url")


def _add_selection(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "topics", metavar="TOPIC", nargs="*", help="the topics (default: all but internal ones)"
    )
    parser.add_argument("--since", metavar="TIME", help=f"start at this time: {TIME_FORMS}")
    parser.add_argument("--until", metavar="TIME", help="stop at the first record at or after TIME")
    parser.add_argument(
        "--last", type=at_least(0), metavar="N", help="take the last N records of each partition"
    )


def _add_target(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--rename",
        metavar="OLD=NEW",
        action="append",
        default=[],
        help="give a topic, and its subjects OLD-key and OLD-value, another name; can be repeated",
    )
    parser.add_argument(
        "--append",
        action="store_true",
        help="also write to topics that have records (default: they are refused)",
    )
    parser.add_argument(
        "--allow-expired",
        action="store_true",
        help="let a topic's retention delete old records (default: the retention is raised)",
    )
