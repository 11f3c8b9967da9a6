"""`kbroker wait topic|group|offset|hits`: the waits of the test operations.

They go through --control if its address is known, where no fault rule affects them. Otherwise all
but `hits` poll any Kafka as an ordinary client.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.commands.shared.operations import add_operation, call, control_url, fields_of
from kbroker.commands.shared.remote import add_bootstrap, open_cluster, run_client
from kbroker.control.operations import OPERATIONS
from kbroker.local.inputs import UserError

if TYPE_CHECKING:
    import argparse
    from contextlib import AbstractAsyncContextManager

    from kbroker.client.cluster import Cluster
    from kbroker.commands.shared.arguments import Actions
    from kbroker.control.messages import Fields


def add_conditions(actions: Actions) -> None:
    for name in ("wait.topic", "wait.group", "wait.offset"):
        add_bootstrap(add_operation(actions, name))
    add_operation(actions, "wait.hits")


def run(arguments: argparse.Namespace) -> None:
    fields = fields_of(arguments)
    if arguments.action == "hits" or (control_url(arguments) and not arguments.bootstrap):
        call(arguments, fields)
    elif arguments.url:
        raise UserError("Give either --url or --bootstrap.")
    else:
        run_client(lambda: _poll(arguments, fields))


async def _poll(arguments: argparse.Namespace, fields: Fields) -> None:
    await OPERATIONS[arguments.operation].function(_AnyKafka(arguments), **fields)


class _AnyKafka:
    def __init__(self, arguments: argparse.Namespace) -> None:
        self._arguments = arguments

    def client(self) -> AbstractAsyncContextManager[Cluster]:
        return open_cluster(self._arguments)
