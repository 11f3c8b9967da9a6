"""Client addresses, and the host patterns of ACLs that match them."""

from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from typing import Final

from .acl import WILDCARD

CACHED_MAX: Final = 1024


@lru_cache(CACHED_MAX)
def parse_address(text: str) -> IPv4Address | IPv6Address | None:
    """Parse an IP address, or return None. An IPv4 client of a dual-stack socket counts as IPv4."""
    try:
        address = ip_address(text.partition("%")[0])
    except ValueError:
        return None
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address


@lru_cache(CACHED_MAX)
def parse_range(text: str) -> IPv4Network | IPv6Network | None:
    """Parse a CIDR range, whose host bits may be set, or return None."""
    if not text.partition("/")[2].isdigit():
        return None  # Python would also take a netmask
    try:
        return ip_network(text, strict=False)
    except ValueError:
        return None


def matches_host(pattern: str, host: str) -> bool:
    """Return whether an ACL's host is `*`, the client's address, or a range that includes it."""
    if pattern in (WILDCARD, host):
        return True
    address = parse_address(host)
    if address is None:
        return False
    network = parse_range(pattern)
    return address == parse_address(pattern) if network is None else address in network


def parse_quota_address(name: str) -> IPv4Address | IPv6Address | None:
    """Parse the name of an `ip` quota entity, or return None. No name is looked up in the DNS."""
    return parse_address("127.0.0.1" if name == "localhost" else name)
