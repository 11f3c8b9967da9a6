"""The areas by which checks are selected and counted."""

import re

AREAS = {
    "protocol": "ApiVersions, headers and framing",
    "cluster": "metadata, features, the quorum and log directories",
    "topics": "creating, growing and deleting topics",
    "configs": "describing and altering configs",
    "produce": "Produce, idempotence and compaction",
    "fetch": "Fetch, fetch sessions and ListOffsets",
    "groups": "coordinators, and groups of the classic protocol",
    "consumer-groups": "the consumer protocol of KIP-848",
    "offsets": "committed offsets",
    "transactions": "transactions and their markers",
    "share-groups": "share groups",
    "streams-groups": "streams groups",
    "restarts": "data across a clean stop and a SIGKILL",
    "security": "logins, ACLs, quotas, credentials and tokens",
    "clients": "librdkafka, kafka-python and aiokafka",
    "workload": "a minute of producers, consumers and groups, judged by invariants",
}
# The first pattern that is found in an API's name decides. All other APIs are of the cluster.
OF_APIS = {
    "protocol": "ApiVersions|frames",
    "share-groups": "Share",
    "streams-groups": "Streams",
    "consumer-groups": "ConsumerGroup",
    "transactions": "Txn|Transactions",
    "offsets": "^Offset(Commit|Fetch|Delete)",
    "groups": "Group|^Heartbeat|FindCoordinator",
    "produce": "Produce",
    "fetch": "^Fetch$|ListOffsets|OffsetForLeaderEpoch",
    "configs": "Config",
    "topics": "^(Create|Delete)(Topics|Partitions|Records)",
    "security": "Acls|Quotas|Scram|Token|Sasl",
}
# The same for the modules in behaviour/.
OF_MODULES = {
    "restarts": "restarts",
    "security": "logins",
    "protocol": "framing|handshake|headers|versions",
    "share-groups": "share",
    "consumer-groups": "consumer_groups",
    "transactions": "markers|read_committed|fencing|unstable",
    "offsets": "commits|expiry",
    "groups": "groups|coordinators|members",
    "produce": "produce|duplicates|dense|append|records|compaction",
    "fetch": "fetch|session|list_offsets|epochs",
    "configs": "configs|settings",
    "topics": "topics",
}


def area_of_api(api: str) -> str:
    return _first(OF_APIS, api)


def area_of_test(check_id: str) -> str:
    folder, _, module = check_id.partition("/")[0].partition(".")
    return "clients" if folder == "clients" else _first(OF_MODULES, module)


def _first(patterns: dict[str, str], name: str) -> str:
    return next((area for area, found in patterns.items() if re.search(found, name)), "cluster")
