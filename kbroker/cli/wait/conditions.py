"""The actions of `kbroker wait` that are waits of the test operations.

They go through --control if its address is known, where no fault rule affects them. Otherwise all
but `reading` and `hits` poll any Kafka as an ordinary client.
"""

from typing import TYPE_CHECKING, Final

from kbroker.cli.shared.operations import (
    add_operation,
    call,
    control_url,
    fields_of,
    print_result,
)
from kbroker.cli.shared.remote import add_bootstrap, open_cluster, run_client
from kbroker.common.inputs import UserError
from kbroker.harness.control.operations import OPERATIONS

if TYPE_CHECKING:
    import argparse
    from contextlib import AbstractAsyncContextManager

    from kbroker.cli.shared.options.arguments import Actions
    from kbroker.client.cluster import Cluster
    from kbroker.harness.control.messages import Fields

_NEED_CONTROL: Final = ("wait.reading", "wait.hits")


def add_conditions(actions: Actions) -> None:
    for name in OPERATIONS:
        if name.startswith("wait."):
            action = add_operation(actions, name)
            if name not in _NEED_CONTROL:
                add_bootstrap(action)


def run(arguments: argparse.Namespace) -> None:
    fields = fields_of(arguments)
    if arguments.operation in _NEED_CONTROL or (control_url(arguments) and not arguments.bootstrap):
        print_result(call(arguments, fields))
    elif arguments.url:
        raise UserError("Give either --url or --bootstrap.")
    else:
        run_client(lambda: _poll(arguments, fields))


async def _poll(arguments: argparse.Namespace, fields: Fields) -> None:
    wait = OPERATIONS[arguments.operation].function
    print_result(await wait(_AnyKafka(arguments), **fields) or {})


class _AnyKafka:
    def __init__(self, arguments: argparse.Namespace) -> None:
        self._arguments = arguments

    def client(self) -> AbstractAsyncContextManager[Cluster]:
        return open_cluster(self._arguments)
