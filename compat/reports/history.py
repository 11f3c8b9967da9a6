"""Finds the earlier requests of a scenario or test that made the state which a request meets."""

import re
from typing import TYPE_CHECKING

from .circumstances import NO_ID, error_codes, leaves, structs

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.compat.tree import Tree

    from .results import Exchange

READS = re.compile(r"Fetch|List|Metadata|OffsetF|Find|ApiVersions|Read|Sasl|note|.*Describe")
# The fields that name a topic, group or transactional id.
NAMING = re.compile(r"(resource_)?name|topic|.*topic_(id|names?)|group(s|s_names|_ids?)|.*al_ids?")
FIRST_SHOWN, LAST_SHOWN = 3, 9


class History:
    """The writes so far, each with the topics, groups and transactional ids that it changes."""

    def __init__(self, exchanges: Iterable[Exchange] = ()) -> None:
        self._writes: list[tuple[Exchange, set[str]]] = []
        self._topics: dict[str, str] = {}  # names by id
        self._in_transaction: dict[str, set[str]] = {}  # by transactional id
        for one in exchanges:
            self.add(one)

    def add(self, exchange: Exchange) -> None:
        if exchange.api in ("Metadata", "CreateTopics"):
            found = (one for one in structs(exchange.response) if one.get("name"))
            self._topics |= {one["topic_id"]: one["name"] for one in found if "topic_id" in one}
        request = exchange.request if isinstance(exchange.request, dict) else {}
        is_in_session = request.get("session_epoch", -1) >= 0
        if READS.match(exchange.api) and not is_in_session:
            return
        for key in filter(None, (v for k, v in request.items() if k.endswith("transactional_id"))):
            self._in_transaction.setdefault(key, set()).update(self._named(request))
        if request.get("acks") == 0 or "NONE" in error_codes(exchange.response):
            self._writes.append((exchange, self.changed_by(request)))

    def changed_by(self, request: Tree) -> set[str]:
        """Return the names of what a write changes. A group's request leaves its topics alone."""
        if isinstance(request, dict) and "group_id" in request:
            return {request["group_id"], request.get("transactional_id") or request["group_id"]}
        names = self._named(request)
        return names.union(*(self._in_transaction.get(name, ()) for name in names))

    def seen_by(self, request: Tree, changes: Iterable[set[str]]) -> list[bool]:
        """Return which of the changes a request can see. One that names nothing sees all."""
        names = self._named(request)
        return [not names or not names.isdisjoint(changed) for changed in changes]

    def before(self, request: Tree) -> tuple[Exchange, ...]:
        """Return the first and the last successful writes to what a request names."""
        seen = self.seen_by(request, (changed for _, changed in self._writes))
        found = [one for (one, _), is_seen in zip(self._writes, seen, strict=True) if is_seen]
        return (*found[:FIRST_SHOWN], *found[FIRST_SHOWN:][-LAST_SHOWN:])

    def _named(self, request: Tree) -> set[str]:
        values = {v for name, v in leaves(request) if isinstance(v, str) and NAMING.fullmatch(name)}
        configs = {one.get("name") for one in structs(request) if "value" in one}
        return {self._topics.get(value, value) for value in values - configs - {NO_ID}}
