"""Owns the definitions of all faults. `FAULTS` collects each `Fault` constant of these modules.

There is no other list of faults. A definition may refer to another, but all other code finds them
only through `FAULTS`.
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
