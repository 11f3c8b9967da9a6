"""Checks and converts the arguments that a test gives."""

import os
import re
from collections.abc import Callable, Mapping, Sequence
from datetime import timedelta
from functools import wraps
from typing import Any

from kbroker.common.inputs import PORT_MAX, UserError, setting_text
from kbroker.harness.control.errors import ControlError, InvalidArgument, unknown
from kbroker.local.cluster.layout import NODE_ID_MAX

from .defaults import ALLOW_KEY, CHAOS_KEY, CHECK_KEY, RELEASE_KEY

# A list of NAME[:PARTITIONS[:KEY=VALUE,...]], or the number of partitions by name.
type Topics = Sequence[str] | Mapping[str, int]
type Settings = Mapping[str, str | int | float | bool | os.PathLike[str]]
type Duration = timedelta | float  # a number is seconds


def topic_texts(topics: Topics) -> list[str]:
    """Return each topic as NAME[:PARTITIONS[:KEY=VALUE,...]]. Raises InvalidArgument."""
    if isinstance(topics, str):  # a sequence too, whose letters would be the topics
        raise InvalidArgument(f"topics={topics!r} is not a list. Use [{topics!r}].")
    names = list(topics)
    for name in names:
        if not isinstance(name, str):
            raise InvalidArgument(f"{name!r} is not a topic. Use ['orders:3'] or {{'orders': 3}}.")
    if isinstance(topics, Mapping):
        return [f"{name}:{partitions}" for name, partitions in topics.items()]
    return names


def setting_texts(settings: Settings | None) -> dict[str, str]:
    """Return the values as a properties file has them. Raises UserError for other types."""
    return {key: setting_text(key, value) for key, value in (settings or {}).items()}


def mode_keys(
    release: str | None, check: bool | None, allow: Sequence[str], chaos: int | None
) -> dict[str, str]:
    """Return the keys that these arguments stand for. Raises UserError for a wrong type."""
    if release is not None and not isinstance(release, str):  # as a number, 4.10 would be 4.1
        raise UserError(f"release={release!r} is not a string such as '3.9'.")
    if check is not None and type(check) is not bool:
        raise UserError(f"check={check!r} is not True or False.")
    if not isinstance(allow, list | tuple) or not all(isinstance(each, str) for each in allow):
        raise UserError(f"allow={allow!r} is not a list such as ['stored-twice', 'topic=audit'].")
    if chaos is not None and type(chaos) is not int:
        raise UserError(f"chaos={chaos!r} is not a seed. Use a whole number, such as 7.")
    keys = {
        RELEASE_KEY: release,
        CHECK_KEY: "true" if check else None,
        ALLOW_KEY: ",".join(allow) or None,
        CHAOS_KEY: None if chaos is None else str(chaos),
    }
    return {key: value for key, value in keys.items() if value is not None}


def check_port(port: int) -> None:
    """Raise UserError unless `port` is a port number or 0."""
    if type(port) is not int or not 0 <= port <= PORT_MAX:
        raise UserError(f"port={port!r} is not a whole number from 0 to {PORT_MAX}.")


def check_host(host: object) -> None:
    """Raise UserError unless `host` is None, a name or an IP address."""
    name_or_ipv6 = r"(?ai)[\w.-]+|([\da-f]*:){2,}[\da-f.]*"
    if host is not None and not (isinstance(host, str) and re.fullmatch(name_or_ipv6, host)):
        raise UserError(f"host={host!r} is not a host without a port, such as 'localhost'.")


def check_node_ids(ids: object, nodes: int | None) -> None:
    """Raise UserError unless the ids are valid and distinct, and as many as any `nodes`."""
    if not (isinstance(ids, list | tuple | range) and ids):
        raise UserError(f"node_ids={ids!r} is not a list such as [0, 1].")
    if not all(type(each) is int and 0 <= each <= NODE_ID_MAX for each in ids):
        raise UserError(f"node_ids={ids!r}: expected whole numbers from 0 to {NODE_ID_MAX}.")
    if len(set(ids)) < len(ids):
        raise UserError(f"node_ids={ids!r}: an id is given twice.")
    if nodes not in (None, len(ids)):
        raise UserError(f"node_ids={ids!r} does not match nodes={nodes!r}.")


def given(variables: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of a method, from its `locals()` before it has set any other."""
    return {name: value for name, value in variables.items() if name != "self"}


def suggesting[**P, T](method: Callable[P, T]) -> Callable[P, T]:
    """Make a method refuse an unknown keyword with InvalidArgument and a suggestion."""
    code = method.__code__
    known = code.co_varnames[1 : code.co_argcount + code.co_kwonlyargcount]

    @wraps(method)
    def checked(*arguments: P.args, **keywords: P.kwargs) -> T:
        __tracebackhide__ = True  # pytest shows the test's line and the message, not our frames
        for name in keywords:
            if name not in known:
                raise unknown("field", name, known)
        try:
            return method(*arguments, **keywords)
        except ControlError as error:
            raise error.with_traceback(None) from None

    return checked
