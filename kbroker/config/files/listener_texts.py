"""Reads the listeners from keys that are still being put together, and so are not validated."""

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

PROTOCOL_MAP: Final = "listener.security.protocol.map"
VOTERS: Final = "controller.quorum.voters"
_LISTS: Final = (
    *("listeners", "advertised.listeners", "controller.listener.names", "early.start.listeners"),
    *(VOTERS, "controller.quorum.bootstrap.servers"),
)


def entries(text: str) -> list[str]:
    """Return the entries of a list, without empty ones."""
    return [each.strip() for each in text.split(",") if each.strip()]


def without_empty_entries(keys: Mapping[str, str]) -> dict[str, str]:
    """Drop the empty entries of address lists, as Kafka 3 does. Scripts leave them behind."""
    tidy = dict(keys)
    for key in _LISTS:
        found = entries(keys.get(key, ""))
        if found and len(found) <= keys[key].count(","):
            tidy[key] = ",".join(found)
    return tidy


def name_of(listener: str) -> str:
    return listener.partition("://")[0].upper()


def host_of(address: str) -> str:
    """Return the host of NAME://HOST:PORT or ID@HOST:PORT. An IPv6 address keeps its brackets."""
    return address.rpartition("://")[2].rpartition("@")[2].rpartition(":")[0]


def controller_name(keys: Mapping[str, str]) -> str:
    return next(iter(entries(keys.get("controller.listener.names", ""))), "CONTROLLER").upper()


def inter_broker_name(keys: Mapping[str, str]) -> str:
    name = keys.get("inter.broker.listener.name") or keys.get("security.inter.broker.protocol")
    return (name or "PLAINTEXT").strip().upper()


def keys_for_copy(keys: Mapping[str, str], model: str, name: str) -> dict[str, str]:
    """Return the keys that are set only for listener `model`, renamed for listener `name`."""
    old, new = (f"listener.name.{each.lower()}." for each in (model, name))
    return {new + key.removeprefix(old): text for key, text in keys.items() if key.startswith(old)}


def protocols_in_use(keys: Mapping[str, str]) -> dict[str, str]:
    """Return the protocol of each listener that the node has or connects to."""
    pairs = (each.upper().rpartition(":") for each in entries(keys.get(PROTOCOL_MAP, "")))
    mapped = {name.strip(): protocol.strip() for name, _, protocol in pairs}
    listeners = entries(keys.get("listeners") or keys.get("advertised.listeners", ""))
    names = [*map(name_of, listeners)]
    if "controller.listener.names" in keys:
        names.append(controller_name(keys))
    return {name: mapped.get(name, name) for name in names}
