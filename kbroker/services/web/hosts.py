"""The names under which a server may be reached.

A web page whose own name resolves to a server's address could read its responses (DNS rebinding).
Such a page needs a registered domain, so IP addresses and names without a dot are safe to accept.
"""

import re
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Final

from kbroker.common.inputs import UserError
from kbroker.common.network.local_hosts import is_loopback

_HEADER: Final = re.compile(r"(?:\[([^]]+)]|([^:]+))(?::\d+)?")
_WORD: Final = re.compile(r"[a-z0-9_-]+")
_NAME: Final = re.compile(rf"\.?{_WORD.pattern}(\.{_WORD.pattern})*")


@dataclass(frozen=True, slots=True)
class Hosts:
    """Decides on Host headers. A name that begins with a dot stands for all that end in it."""

    is_local: bool = True  # the server listens on loopback
    names: tuple[str, ...] = ()

    def accepts(self, header: str) -> bool:
        host = _host_in(header)
        if is_loopback(host) or self.is_configured(header):
            return True
        return not self.is_local and (_is_address(host) or _WORD.fullmatch(host) is not None)

    def is_configured(self, header: str) -> bool:
        host = _host_in(header)
        return any(host.endswith(name) if name[0] == "." else host == name for name in self.names)


def parse_names(text: str) -> tuple[str, ...]:
    """Parse a list of allowed hosts, and drop their ports. Raises UserError."""
    names = []
    for entry in text.replace(",", " ").split():
        name = _host_in(entry[1:] if entry.startswith("*.") else entry)
        if not (_NAME.fullmatch(name) or _is_address(name)):
            raise UserError(
                f"{entry} cannot be an allowed host. Give names such as kafka.example.org, or "
                ".example.org for all names that end so."
            )
        names.append(name)
    return tuple(names)


def _is_address(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def _host_in(header: str) -> str:
    parsed = _HEADER.fullmatch(header.lower())
    return "" if parsed is None else parsed[1] or parsed[2]
