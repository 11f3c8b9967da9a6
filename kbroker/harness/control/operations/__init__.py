"""Lists all test operations in `OPERATIONS`. Python, HTTP and the CLI run them with `perform`.

To add an operation, write its function, add it to `OPERATIONS`, and add a typed method in
`testing/operations.py`. `python packaging/generator` then adds it to the libraries for Java, Go and
Node. The modules of this package evaluate their annotations, because `signatures.py` reads them.
"""

import time
from typing import Final

import trio

from kbroker.client.errors import ClientError
from kbroker.common.events import Kind
from kbroker.harness.control import results
from kbroker.harness.control.errors import ControlError, unknown
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.signatures import Operation

from . import (
    acls,
    chaos,
    clock,
    configs,
    expiry,
    faults,
    findings,
    group_waits,
    groups,
    leaders,
    mirror,
    nodes,
    occupation,
    quotas,
    records,
    redelivery,
    requests,
    state,
    topic_changes,
    topics,
    upgrades,
    users,
    waits,
)

OPERATIONS: Final = {
    "create_topics": Operation(topics.create, results.Warnings),
    "produce": Operation(records.produce, results.Warnings),
    "records": Operation(records.read, results.Records),
    "requests": Operation(requests.find, results.Requests),
    "findings": Operation(findings.find, results.Findings),
    "groups": Operation(groups.describe, results.Groups),
    "evict": Operation(groups.evict, results.Evicted),
    "redeliver": Operation(redelivery.redeliver, is_exclusive=True),
    "delete_group": Operation(groups.delete, is_exclusive=True),
    "occupy_group": Operation(occupation.occupy, results.Occupant, is_exclusive=True),
    "extend_sessions": Operation(expiry.extend_sessions, results.Count),
    "add_partitions": Operation(topic_changes.add_partitions, is_exclusive=True),
    "delete_records": Operation(topic_changes.delete_records),
    "recreate_topic": Operation(topic_changes.recreate, is_exclusive=True),
    "configs.get": Operation(configs.get, results.ConfigValues),
    "configs.set": Operation(configs.change),
    "configs.remove": Operation(configs.remove),
    "acls.list": Operation(acls.list_all, results.AclList),
    "acls.add": Operation(acls.add),
    "acls.remove": Operation(acls.remove, results.AclList),
    "users.list": Operation(users.list_all, results.UserList),
    "users.set": Operation(users.change),
    "users.remove": Operation(users.remove),
    "quotas.list": Operation(quotas.list_all, results.QuotaList),
    "quotas.set": Operation(quotas.change),
    "quotas.remove": Operation(quotas.remove),
    "quotas.exhaust": Operation(quotas.exhaust),
    "features.get": Operation(upgrades.get_features, results.FeatureLevels),
    "features.set": Operation(upgrades.set_features, is_exclusive=True),
    "features.upgrade": Operation(upgrades.upgrade_features, results.Count, is_exclusive=True),
    "faults.add": Operation(faults.add, results.RuleState),
    "faults.refuse_connections": Operation(faults.refuse_connections, results.RuleState),
    "faults.fill_disk": Operation(faults.fill_disk, results.RuleState),
    "faults.isolate": Operation(faults.isolate, results.RuleState),
    "faults.refuse_logins": Operation(faults.refuse_logins, results.RuleState),
    "faults.untrusted_certificate": Operation(faults.untrusted_certificate, results.RuleState),
    "faults.get": Operation(faults.get, results.RuleState),
    "faults.list": Operation(faults.list_active, results.RuleList),
    "faults.release": Operation(faults.release),
    "faults.remove": Operation(faults.remove),
    "faults.clear": Operation(faults.clear),
    "chaos": Operation(chaos.report, results.ChaosReport),
    "status": Operation(nodes.status, results.Status),
    "stop": Operation(nodes.stop, is_exclusive=True),
    "kill": Operation(nodes.kill, is_exclusive=True),
    "start": Operation(nodes.start, is_exclusive=True),
    "pause": Operation(nodes.pause),
    "resume": Operation(nodes.resume),
    "move_leader": Operation(leaders.move_leader, results.Leader, is_exclusive=True),
    "move_coordinator": Operation(leaders.move_coordinator, results.Leader, is_exclusive=True),
    "change_address": Operation(nodes.change_address, results.NewAddress, is_exclusive=True),
    "swap_addresses": Operation(nodes.swap_addresses, is_exclusive=True),
    "fail_over": Operation(mirror.fail_over, is_exclusive=True),
    "change_release": Operation(upgrades.change_release, results.Count, is_exclusive=True),
    "reassign": Operation(leaders.reassign, results.Reassigned, is_exclusive=True),
    "elect_leaders": Operation(leaders.elect, results.Count, is_exclusive=True),
    "clock.advance": Operation(clock.advance, results.Advanced, is_exclusive=True),
    "compact": Operation(clock.compact, is_exclusive=True),
    "expire.records": Operation(expiry.records, results.Count, is_exclusive=True),
    "expire.producers": Operation(expiry.producers, results.Count, is_exclusive=True),
    "expire.transactions": Operation(expiry.transactions, results.Count, is_exclusive=True),
    "expire.transactional_ids": Operation(
        expiry.transactional_ids, results.Count, is_exclusive=True
    ),
    "expire.offsets": Operation(expiry.offsets, results.Count, is_exclusive=True),
    "expire.rebalance": Operation(expiry.rebalance, results.Count, is_exclusive=True),
    "expire.locks": Operation(expiry.locks, results.Count, is_exclusive=True),
    "expire.connections": Operation(expiry.connections, results.Count, is_exclusive=True),
    "expire.fetch_sessions": Operation(expiry.fetch_sessions, results.Count, is_exclusive=True),
    "wait.topic": Operation(waits.for_topic),
    "wait.leader": Operation(waits.for_leader, results.Leader),
    "wait.isr": Operation(waits.for_isr),
    "wait.group": Operation(group_waits.for_group),
    "wait.reading": Operation(group_waits.for_reading),
    "wait.offset": Operation(waits.for_offset),
    "wait.hits": Operation(waits.for_hits),
    "reset": Operation(state.reset, is_exclusive=True),
    "snapshot": Operation(state.take_snapshot, results.Snapshot, is_exclusive=True),
    "restore": Operation(state.restore, is_exclusive=True),
    "delete_snapshot": Operation(state.delete_snapshot, is_exclusive=True),
}
# On one node of a cluster these would have half an effect, or set its data apart from the others'.
_OF_ALL_NODES: Final = (
    *("reset", "snapshot", "restore", "clock.advance", "compact", "faults.isolate"),
    *(
        "move_leader",
        "move_coordinator",
        "wait.reading",
        "change_address",
        "swap_addresses",
        "fail_over",
    ),
    *("expire.records", "expire.producers", "expire.transactions", "expire.transactional_ids"),
    *("expire.offsets", "expire.rebalance", "expire.locks", "change_release", "features.upgrade"),
    "extend_sessions",
)


async def perform(hub: Hub, name: str, arguments: Fields, *, by: Kind = "test") -> Fields:
    """Check the arguments and carry out an operation. Raises ControlError."""
    if name not in OPERATIONS:
        raise unknown("operation", name, OPERATIONS)
    given = OPERATIONS[name].checked(arguments)
    parameters, began_s = OPERATIONS[name].parameters, time.time()
    chosen = {key: each for key, each in given.items() if each != parameters[key].default}
    try:
        result = await _carry_out(hub, name, given)
    except ControlError as error:
        hub.history.add_operation(name, chosen, began_s, error, by)
        raise
    hub.history.add_operation(name, chosen, began_s, result, by)
    return result


async def _carry_out(hub: Hub, name: str, given: Fields) -> Fields:
    operation = OPERATIONS[name]
    if name in _OF_ALL_NODES:
        await hub.check_whole(name)
    try:
        if operation.is_exclusive:
            return await _exclusively(hub, operation, given)
        return await operation.function(hub, **given) or {}
    except ClientError as error:
        raise ControlError(str(error)) from error


async def _exclusively(hub: Hub, operation: Operation, given: Fields) -> Fields:
    """Run an operation under the `Hub`'s lock, in a background task, and return its result.

    So a caller that is cancelled cannot leave an operation, such as a restore, half done.
    """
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
