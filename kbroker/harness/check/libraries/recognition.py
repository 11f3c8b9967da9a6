"""Recognizes the library and the framework of a client.

Most libraries name their software (KIP-511). KafkaJS, aiokafka and kafka-go do not, and frameworks
replace their default client ids. They are known by the versions of their requests.
"""

import re
from typing import TYPE_CHECKING, Final

from kbroker.harness.check.rule import ENTRIES_MAX, Table

from .client_libraries import LIBRARIES
from .frameworks import FRAMEWORKS
from .rows import DIALECT_APIS

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.harness.check.events import ClientKey, Origin

_APIS_MIN: Final = 3  # fewer fit too many other clients
_DIALECTS: Final = {name: row.dialect for name, row in LIBRARIES.items() if row.dialect}


def framework_of(client_ids: Iterable[str], output: str) -> str:
    """Return the framework that a service's client ids or output reveal, or "" if none does.

    Client ids come first, because one framework can run within another.
    """
    ids, rows = list(client_ids), FRAMEWORKS.values()
    by_id = (row.name for row in rows if any(_matches(row.client_id, each) for each in ids))
    by_output = (row.name for row in rows if _matches(row.output, output))
    return next(by_id, "") or next(by_output, "")


def framework_behind(by: Origin) -> str:
    """Return the name of the framework that sent the request `by`, or "" if it is unknown.

    A framework that cannot run on the client's library is ruled out.
    """
    name = framework_of([by.client_id], "") or by.framework
    is_unknown = not (by.library or by.software)
    return name if name and (is_unknown or by.library in FRAMEWORKS[name].libraries) else ""


def is_inner_topic(topic: str, groups: Iterable[str]) -> bool:
    """Return True if `topic` is a framework's internal state topic for one of `groups`."""
    return any(
        re.fullmatch(row.inner_topics.replace("GROUP", re.escape(group)), topic, re.IGNORECASE)
        for group in groups
        if group in topic
        for row in FRAMEWORKS.values()
        if row.inner_topics
    )


class Libraries:
    def __init__(self) -> None:
        # Not by connection, because a client may send ApiVersions on only one of its connections.
        self._versions: Table[ClientKey, dict[int, set[int]]] = Table(ENTRIES_MAX)
        self._known: Table[tuple[str, str], str] = Table(ENTRIES_MAX)  # by software and client id

    def identify(self, by: Origin) -> str:
        """Return the library that has sent a request, or "" if it is not known."""
        key = (by.software, by.client_id)
        named = self._known.get(key)
        if named is None:
            named = self._known.put(key, _library_named((by.software or by.client_id).lower()))
        return named if named or by.software else self._by_versions(by)

    def _by_versions(self, by: Origin) -> str:
        versions = self._versions.put(by.client, self._versions.get(by.client, {}))
        if by.api_key in DIALECT_APIS:
            versions.setdefault(by.api_key, set()).add(by.version)
        for library, dialect in _DIALECTS.items() if len(versions) >= _APIS_MIN else ():
            pairs = zip(DIALECT_APIS, dialect, strict=True)
            if all(allowed.issuperset(versions.get(api, ())) for api, allowed in pairs):
                return library
        return ""


def _library_named(name: str) -> str:
    """Return the library that a software name or a default client id stands for, or ""."""
    own = (row.name for row in LIBRARIES.values() if _matches(row.software, name))
    revealing = (row for row in FRAMEWORKS.values() if row.reveals_library)
    revealed = (row.libraries[0] for row in revealing if _matches(row.client_id, name))
    return next(own, "") or next(revealed, "")


def _matches(pattern: str, text: str) -> bool:
    """Return True if the regex `pattern` is found in `text`. An empty pattern never matches."""
    return bool(pattern and re.search(pattern, text))
