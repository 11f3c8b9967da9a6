"""Parses `max.connections.per.ip.overrides`: hosts with a limit of their own.

Rules and messages follow KafkaConfig (`maxConnectionsPerIpOverrides`).
"""

import re

from kbroker.config.definition.values import java_integer
from kbroker.config.errors import ConfigError

OVERRIDES = "max.connections.per.ip.overrides"
_HOST = r"[0-9a-zA-Z\-%._:]+"  # Utils.validHostPattern


def host_limits(text: str) -> dict[str, int]:
    """Parse the connection limit of each host, as written. Raises ConfigError if malformed."""
    limits: dict[str, int] = {}
    for entry in filter(None, map(str.strip, text.split(","))):
        # The host may be an IPv6 address: the last colon counts.
        host, _, limit = (part.strip() for part in entry.rpartition(":"))
        if not re.fullmatch(_HOST, host):
            raise ConfigError(f"{OVERRIDES} contains invalid addresses : {host or entry}")
        number = java_integer(limit) if limit.isascii() and limit.isdigit() else None
        if number is None:
            raise ConfigError(f"{OVERRIDES}: {limit!r} for {host} is not a number of connections")
        limits[host] = number
    return limits
