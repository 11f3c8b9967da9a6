"""Which stock clients send a request, if any does. The facts are in `impact.toml`."""

import json
import re
from typing import TYPE_CHECKING

from kbroker.compat.marks import Unsent
from kbroker.wire.api_keys import API_TABLE

from .circumstances import leaves, names_an_entry_twice, structs
from .tables import lookup, table

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from kbroker.compat.tree import Tree

    from .results import Difference

APIS = {api.name: api for api in API_TABLE.values()}
JAVA, OLDER_JAVA = "Java", "older releases of Java"
TESTED = re.compile(r"librdkafka|aiokafka|kafka.python|java")


def oddity(check_id: str, difference: Difference) -> str:
    """Return what a request has that no stock client sends, such as "acks=2", or nothing."""
    if check_id.startswith("clients.") or difference.is_preparation:
        return ""
    marked = [one for one in Unsent if one in difference.marks]
    if marked and Unsent.NOTHING not in marked:
        return str(marked[0].value)
    if difference.failure and not (difference.mismatches or difference.step):
        return ""  # a test's last request may be innocent
    if found := by_request("unsent", difference):
        return found
    return Unsent.TWICE.value if names_an_entry_twice(difference.request) else ""


def by_request(table_name: str, difference: Difference, suffix: str = "") -> str:
    """Return the first entry of a table for a value in the request and `suffix`, or ""."""
    for name, value in leaves(difference.request):
        key = f"{difference.api} v{difference.version} {name}={json.dumps(value)[:40]}{suffix}"
        if found := lookup(table_name, key):
            return str(found).format(name)
    return ""


def senders(requests: Collection[tuple[str, int]], served: Mapping[int, range]) -> list[str]:
    """Return the clients that send one of these APIs and versions to a broker.

    A client sends the newest version that both know. Java has had each version as its newest.
    """
    known = [(APIS[name], version) for name, version in requests if name in APIS]
    clients = {JAVA: {api.name: api.max_version for api, _ in known}, **table("newest")}
    found = [
        client
        for client, newest in clients.items()
        for api, version in known
        if version == min(newest.get(api.name, -1), max(served.get(api.key) or [api.max_version]))
    ]
    return list(dict.fromkeys(found)) or [OLDER_JAVA] * bool(known)


def clients_of_test(check_id: str) -> list[str]:
    """Return the stock clients that a test runs."""
    names = TESTED.findall(check_id) if check_id.startswith("clients.") else []
    return [JAVA if name == "java" else name.replace("_", "-") for name in names]


def shut_out(response: Tree) -> dict[str, list[str]]:
    """Return, by API, the clients for which an ApiVersions response offers only newer versions."""
    found: dict[str, list[str]] = {}
    for one in structs(response):
        if api := API_TABLE.get(one.get("api_key", -1)):
            for client, newest in table("newest").items():
                if newest.get(api.name, one["min_version"]) < one["min_version"]:
                    found.setdefault(api.name, []).append(client)
    return found
