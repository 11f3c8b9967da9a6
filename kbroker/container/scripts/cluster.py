"""`kafka-cluster`: shows the cluster's id and brokers, and unregisters nodes."""

from typing import TYPE_CHECKING

from kbroker.client.admin.cluster_state import (
    describe_cluster,
    unregister_broker,
    unregister_controller,
)

from .broker_api_versions import print_api_versions
from .options import UNSUPPORTED, Syntax, integer, parse_action
from .session import admin_target, with_cluster

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.cluster import Cluster

_CONNECTION = "bootstrap-server|b command-config|config|c"
_UNSUPPORTED = {**UNSUPPORTED, "C": UNSUPPORTED["bootstrap-controller"]}
ACTIONS = {
    action: Syntax(f"kafka-cluster {action}", flags, f"{_CONNECTION} {values}", "", _UNSUPPORTED)
    for action, flags, values in (
        ("cluster-id", "", ""),
        ("list-endpoints", "include-fenced-brokers", ""),
        ("api-versions", "", ""),
        ("unregister", "", "id|i"),
        ("unregister-controller", "", "id|i"),
    )
}


def run(words: Sequence[str]) -> int:
    action, options = parse_action(ACTIONS, words)
    target = admin_target(options)
    if action == "cluster-id":
        print(f"Cluster ID: {with_cluster(target, describe_cluster).cluster_id}")
    elif action == "list-endpoints":
        with_fenced = "include-fenced-brokers" in options
        with_cluster(target, lambda cluster: _list_endpoints(cluster, with_fenced))
    elif action == "api-versions":
        with_cluster(target, print_api_versions)
    else:
        node_id = integer(options.required("id"), "option id")
        is_broker = action == "unregister"
        unregister = unregister_broker if is_broker else unregister_controller
        with_cluster(target, lambda cluster: unregister(cluster, node_id))
        print(f"{'Broker' if is_broker else 'Controller'} {node_id} is no longer registered.")
    return 0


async def _list_endpoints(cluster: Cluster, with_fenced: bool) -> None:
    described = await describe_cluster(cluster)
    brokers = [each for each in described.brokers if with_fenced or not each.is_fenced]
    host_width = max((len(each.host) for each in brokers), default=100)
    rack_width = max((len(each.rack) for each in brokers if each.rack is not None), default=10)
    row = f"{{:<10}} {{:{host_width}}} {{:<10}} {{:{rack_width}}} {{:10}} {{:15}}"
    print(row.format("ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE"))
    for each in brokers:
        rack = "null" if each.rack is None else each.rack
        state = "fenced" if each.is_fenced else "unfenced"
        print(row.format(each.broker_id, each.host, each.port, rack, state, "broker"))
