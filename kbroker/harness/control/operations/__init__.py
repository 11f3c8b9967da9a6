"""The table of operations. Python, HTTP and the command line all go through `perform`.

To add one, write its function, add a row here, and add a typed method in `testing/operations.py`.
`python packaging/generator` then adds it to the libraries for Java, Go and Node.
The modules of this package evaluate their annotations, because `schema.py` reads them.
"""

from collections.abc import Iterator, Mapping
from importlib import import_module
from typing import Final, NamedTuple

import trio

from kbroker.client.errors import ClientError
from kbroker.harness.control import results
from kbroker.harness.control.errors import ControlError, unknown
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.schema import Operation


class _Row(NamedTuple):
    """The arguments of an `Operation`, whose function is named as MODULE.NAME in this package."""

    function: str
    result: object = None
    is_exclusive: bool = False


class _Operations(Mapping[str, Operation]):
    """Imports an operation's module when it is looked up. Most tests use few of them."""

    def __init__(self) -> None:
        self._imported: dict[str, Operation] = {}

    def __getitem__(self, name: str) -> Operation:
        if name not in self._imported:
            row = _ROWS[name]
            module, _, member = row.function.partition(".")
            function = getattr(import_module(f"{__name__}.{module}"), member)
            self._imported[name] = Operation(function, row.result, is_exclusive=row.is_exclusive)
        return self._imported[name]

    def __iter__(self) -> Iterator[str]:
        return iter(_ROWS)

    def __len__(self) -> int:
        return len(_ROWS)


OPERATIONS: Final = _Operations()
_ROWS: Final = {
    "create_topics": _Row("topics.create", results.Warnings),
    "produce": _Row("records.produce", results.Warnings),
    "records": _Row("records.read", results.Records),
    "requests": _Row("requests.find", results.Requests),
    "findings": _Row("findings.find", results.Findings),
    "groups": _Row("groups.describe", results.Groups),
    "evict": _Row("groups.evict", results.Evicted),
    "redeliver": _Row("redelivery.redeliver", is_exclusive=True),
    "configs.get": _Row("configs.get", results.ConfigValues),
    "configs.set": _Row("configs.change"),
    "configs.remove": _Row("configs.remove"),
    "acls.list": _Row("acls.list_all", results.AclList),
    "acls.add": _Row("acls.add"),
    "acls.remove": _Row("acls.remove", results.AclList),
    "users.list": _Row("users.list_all", results.UserList),
    "users.set": _Row("users.change"),
    "users.remove": _Row("users.remove"),
    "quotas.list": _Row("quotas.list_all", results.QuotaList),
    "quotas.set": _Row("quotas.change"),
    "quotas.remove": _Row("quotas.remove"),
    "faults.add": _Row("faults.add", results.RuleState),
    "faults.refuse_connections": _Row("faults.refuse_connections", results.RuleState),
    "faults.fill_disk": _Row("faults.fill_disk", results.RuleState),
    "faults.isolate": _Row("faults.isolate", results.RuleState),
    "faults.get": _Row("faults.get", results.RuleState),
    "faults.list": _Row("faults.list_active", results.RuleList),
    "faults.release": _Row("faults.release"),
    "faults.remove": _Row("faults.remove"),
    "faults.clear": _Row("faults.clear"),
    "chaos": _Row("chaos.report", results.ChaosReport),
    "status": _Row("nodes.status", results.Status),
    "stop": _Row("nodes.stop", is_exclusive=True),
    "kill": _Row("nodes.kill", is_exclusive=True),
    "start": _Row("nodes.start", is_exclusive=True),
    "pause": _Row("nodes.pause"),
    "resume": _Row("nodes.resume"),
    "move_leader": _Row("leaders.move_leader", results.Leader, is_exclusive=True),
    "move_coordinator": _Row("leaders.move_coordinator", results.Leader, is_exclusive=True),
    "clock.advance": _Row("clock.advance", results.Advanced, is_exclusive=True),
    "compact": _Row("clock.compact", is_exclusive=True),
    "wait.topic": _Row("waits.for_topic"),
    "wait.leader": _Row("waits.for_leader", results.Leader),
    "wait.isr": _Row("waits.for_isr"),
    "wait.group": _Row("group_waits.for_group"),
    "wait.reading": _Row("group_waits.for_reading"),
    "wait.offset": _Row("waits.for_offset"),
    "wait.hits": _Row("waits.for_hits"),
    "reset": _Row("state.reset", is_exclusive=True),
    "snapshot": _Row("state.take_snapshot", results.Snapshot, is_exclusive=True),
    "restore": _Row("state.restore", is_exclusive=True),
    "delete_snapshot": _Row("state.delete_snapshot", is_exclusive=True),
}
# On one node of a cluster these would have half an effect, or set its data apart from the others'.
_OF_ALL_NODES: Final = (
    *("reset", "snapshot", "restore", "clock.advance", "compact", "faults.isolate"),
    *("move_leader", "move_coordinator", "wait.reading"),
)


async def perform(hub: Hub, name: str, arguments: Fields) -> Fields:
    """Check the arguments and carry out an operation. Raises ControlError."""
    if name not in OPERATIONS:
        raise unknown("operation", name, OPERATIONS)
    operation = OPERATIONS[name]
    given = operation.checked(arguments)
    if name in _OF_ALL_NODES:
        await hub.check_whole(name)
    try:
        if operation.is_exclusive:
            return await _exclusively(hub, operation, given)
        return await operation.function(hub, **given) or {}
    except ClientError as error:
        raise ControlError(str(error)) from error


async def _exclusively(hub: Hub, operation: Operation, given: Fields) -> Fields:
    """Run it in a task of the hub, so that a caller who leaves cannot leave half a restore."""
    send, receive = trio.open_memory_channel[Fields | Exception](1)

    async def run() -> None:
        async with hub.lock:
            try:
                send.send_nowait(await operation.function(hub, **given) or {})
            except Exception as error:
                send.send_nowait(error)

    hub.nursery.start_soon(run)
    outcome = await receive.receive()
    if isinstance(outcome, Exception):
        raise outcome
    return outcome
