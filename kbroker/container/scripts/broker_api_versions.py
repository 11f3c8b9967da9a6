"""`kafka-broker-api-versions`: lists the APIs of each broker. Health checks use its exit status."""

from typing import TYPE_CHECKING

from kbroker.cli.shared.remote import run_client
from kbroker.client.errors import ClientError
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse

from .options import Syntax, parse
from .session import admin_target, cluster_of, wait_for_brokers

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.cluster import Cluster

SYNTAX = Syntax("kafka-broker-api-versions", values="bootstrap-server command-config")


def run(words: Sequence[str]) -> int:
    target = admin_target(parse(SYNTAX, words))

    async def ask() -> None:
        async with cluster_of(target) as cluster:
            await cluster.refresh([])  # unlike the others, this tool of Kafka does not retry
            if not cluster.node_ids:
                await wait_for_brokers(cluster, 1, target.patience_s)
            await print_api_versions(cluster)

    run_client(ask)
    return 0


async def print_api_versions(cluster: Cluster) -> None:
    """Print each broker's APIs. One that is unreachable at its advertised address is no error."""
    request = ApiVersionsRequest(client_software_name="kbroker", client_software_version="0.1.0")
    for broker in sorted((await cluster.refresh([])).brokers, key=lambda each: each.node_id):
        try:
            text = _apis_text(await cluster.ask(broker.node_id, request, ApiVersionsResponse))
        except ClientError as error:
            text = f"ERROR: {error}"
        rack = "null" if broker.rack is None else broker.rack
        node = f"{broker.host}:{broker.port} (id: {broker.node_id} rack: {rack} isFenced: false)"
        print(f"{node} -> {text}")


def _apis_text(response: ApiVersionsResponse) -> str:
    lines = {
        key: f"{api.name}({key}): UNSUPPORTED"
        for key, api in API_TABLE.items()
        if "broker" in api.listeners
    }
    for served in response.api_keys:
        key, low, high = served.api_key, served.min_version, served.max_version
        versions = str(low) if low == high else f"{low} to {high}"
        api = API_TABLE.get(key)
        if api is None:
            lines[key] = f"UNKNOWN({key}): {versions}"
        else:
            lines[key] = f"{api.name}({key}): {versions} [usable: {min(high, api.max_version)}]"
    return "(\n\t" + ",\n\t".join(lines[key] for key in sorted(lines)) + "\n)"
