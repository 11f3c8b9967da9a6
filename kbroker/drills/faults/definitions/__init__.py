"""The faults: all constants of these modules that are a `Fault`. No other list has them.

A definition may refer to another. All other code knows them only through `FAULTS`.
"""

from typing import Final

from kbroker.drills.faults.fault import Fault

from . import (
    addresses,
    awkward,
    calls,
    cluster,
    controller,
    inputs,
    links,
    loads,
    log_positions,
    log_transactions,
    logins,
    logs,
    members,
    nodes,
    processes,
    responses,
    shares,
    statuses,
    tenants,
    timers,
    topics,
    upgrades,
)

FAULTS: Final = {
    each.name: each
    for module in (
        *(calls, responses, controller, links, statuses),
        *(processes, cluster, timers, nodes, topics, tenants, upgrades, logins, addresses),
        *(members, shares),
        *(inputs, awkward, logs, log_transactions, log_positions, loads),
    )
    for each in vars(module).values()
    if isinstance(each, Fault)
}
