"""`kbroker control`: calls a test operation of a broker that runs with --control.

The result, if there is one, is printed as JSON. The waits are actions of `kbroker wait`.
"""

from typing import TYPE_CHECKING, Final

from kbroker.client.record_json.forms import parse_json
from kbroker.harness.control.operations import OPERATIONS

from .shared.operations import add_operation, call, fields_of, print_result
from .shared.options.arguments import add_action, add_actions

if TYPE_CHECKING:
    import argparse

_FAMILIES: Final = {
    "faults": "add, show and remove fault rules",
    "clock": "advance the clock",
    "expire": "let one kind of timeout pass at once",
    "configs": "show and change the configs of topics and groups",
    "acls": "list, add and remove ACLs",
    "users": "list, set and remove SCRAM users",
    "quotas": "list, set and remove quotas",
    "features": "show and change the cluster's feature levels",
}

_EPILOG = """\
The broker must have been started with --control. The result is printed as JSON. The actions and
their options are the methods and arguments of the Python fixture, which docs/testing.md and
docs/faults.md explain. See docs/control.md for the HTTP API.

example:
  kbroker control faults add --api Produce --error NOT_ENOUGH_REPLICAS --count 1
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    top = add_actions(parser)
    actions = {"": top}
    for family, help_text in _FAMILIES.items():
        actions[family] = add_actions(add_action(top, family, help_text), dest="verb")
    for name in OPERATIONS:
        family = name.rpartition(".")[0]
        if family != "wait":
            add_operation(actions[family], name)
    top.choices["produce"].add_argument(
        "--json", action="store_true", help="each record is a JSON object, and not just a value"
    )


def run(arguments: argparse.Namespace) -> int:
    fields = fields_of(arguments)
    if arguments.operation == "produce" and arguments.json:
        fields["records"] = [parse_json(each, f"The record {each!r}") for each in fields["records"]]
    print_result(call(arguments, fields))
    return 0
