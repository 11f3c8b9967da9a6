"""`kbroker quotas`: lists, sets and removes the quotas of users, client ids and IP addresses."""

import argparse
import math
from typing import TYPE_CHECKING, Final

from kbroker.cli.shared.options.arguments import add_action, add_actions, parse_settings
from kbroker.cli.shared.remote import add_bootstrap, with_cluster
from kbroker.cli.shared.streams.output import Column, add_json, print_json, print_table
from kbroker.client.admin.quotas import Entity, alter_quotas, list_quotas
from kbroker.common.inputs import UserError
from kbroker.common.text import count_text
from kbroker.controller.quota_entities import (
    CLIENT_ID,
    CLIENT_KEYS,
    CONNECTION_CREATION_RATE,
    IP,
    USER,
)

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.client.cluster import Cluster

NOUNS: Final = {USER: "user", CLIENT_ID: "client id", IP: "IP address"}
DEFAULT: Final = "<default>"

_EPILOG = """\
See docs/security.md#quotas for examples, and for the meaning of the keys.
"""
_LIST_EPILOG = """\
In the JSON, the name of a default, such as that of --default-user, is null.

JSON:
  [{"entity": {TYPE: NAME}, "quotas": {KEY: VALUE}}]

example:
  kbroker quotas list --user alice
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    actions = add_actions(parser)
    listing = add_action(actions, "list", "list quotas", epilog=_LIST_EPILOG)
    add_json(listing)
    setting = add_action(
        actions, "set", "set quotas", "kbroker quotas set --user alice producer_byte_rate=1048576"
    )
    setting.add_argument(
        "values",
        metavar="KEY=VALUE",
        nargs="+",
        help=f"the keys are {', '.join(CLIENT_KEYS)}, and for addresses {CONNECTION_CREATION_RATE}",
    )
    remove = add_action(actions, "remove", "remove quotas", "kbroker quotas remove --user alice")
    remove.add_argument(
        "keys", metavar="KEY", nargs="*", help="the quotas to remove (default: all)"
    )
    for action in (listing, setting, remove):
        for kind, noun in NOUNS.items():
            either = action.add_mutually_exclusive_group()
            absent = argparse.SUPPRESS  # None is the default entity
            either.add_argument(f"--{kind}", dest=kind, default=absent, help=f"this {noun}")
            either.add_argument(
                f"--default-{kind}",
                dest=kind,
                action="store_const",
                const=None,
                default=absent,
                help=f"each {noun} without a quota of its own",
            )
        add_bootstrap(action)


def run(arguments: argparse.Namespace) -> int:
    entity = {kind: getattr(arguments, kind) for kind in NOUNS if kind in arguments}
    if IP in entity and len(entity) > 1:
        raise UserError("A quota of an IP address cannot also name a user or a client id.")
    if arguments.action == "list":
        _show(with_cluster(arguments, lambda cluster: list_quotas(cluster, entity)), arguments)
    elif not entity:
        raise UserError("Name a --user, --client-id or --ip, or a default such as --default-user.")
    elif arguments.action == "set":
        texts = parse_settings(arguments.values, "Quota")
        _check_keys(texts, entity)
        values = {key: _number(key, text) for key, text in texts.items()}
        with_cluster(arguments, lambda cluster: alter_quotas(cluster, entity, values))
        print(f"Set {count_text(len(values), 'quota')}.")
    else:
        _check_keys(arguments.keys, entity)
        with_cluster(arguments, lambda cluster: _remove(cluster, entity, arguments.keys))
    return 0


async def _remove(cluster: Cluster, entity: Entity, keys: list[str]) -> None:
    found = await list_quotas(cluster, entity)
    present = [key for each, values in found if each == entity for key in values]
    removed = dict.fromkeys(key for key in present if key in keys or not keys)
    await alter_quotas(cluster, entity, removed)
    print(f"Removed {count_text(len(removed), 'quota')}.")


def _check_keys(keys: Iterable[str], entity: Entity) -> None:
    known = (CONNECTION_CREATION_RATE,) if IP in entity else CLIENT_KEYS
    for key in keys:
        if key not in known:
            owner = "an IP address" if IP in entity else "a user or a client id"
            raise UserError(f"{key!r} is not a quota of {owner}. Use {', '.join(known)}.")


def _number(key: str, text: str) -> float:
    try:
        number = float(text)
    except ValueError:
        number = 0
    if not 0 < number < math.inf:
        raise UserError(f"{key}={text}: expected a number above 0.")
    return number


def _show(found: list[tuple[Entity, dict[str, float]]], arguments: argparse.Namespace) -> None:
    found.sort(key=lambda each: [(kind not in each[0], each[0].get(kind) or "") for kind in NOUNS])
    listed = [
        (
            entity,
            {
                key: int(value) if value.is_integer() else value
                for key, value in sorted(values.items())
            },
        )
        for entity, values in found
    ]
    if arguments.json:
        print_json([{"entity": entity, "quotas": values} for entity, values in listed])
        return
    print_table(
        [Column(field.upper(), field) for field in (*NOUNS, "quota", "value")],
        [
            {
                **{kind: name or DEFAULT for kind, name in entity.items()},
                "quota": key,
                "value": value,
            }
            for entity, values in listed
            for key, value in values.items()
        ],
    )
