"""Names the advertised addresses at a start if none of them is plainly this machine's.

The `ready:` line has the addresses that are bound, but clients go on to the advertised ones. No
name is looked up, because a slow resolver would delay the start.
"""

import logging
import socket
from typing import TYPE_CHECKING

from kbroker.broker.node.addresses import listeners
from kbroker.common.inputs import address_text
from kbroker.common.network.local_hosts import LOOPBACK_HOSTS

if TYPE_CHECKING:
    from kbroker.config import BrokerConfig


def log_foreign_addresses(config: BrokerConfig, *, is_in_image: bool) -> None:
    """Log the addresses of a started broker, as a warning if its clients will probably fail."""
    if not config.advertised_listeners or "broker" not in config.process_roles:
        return
    addresses, level = [], logging.WARNING
    for listener in listeners(config):
        host, port = listener.address_of((listener.host, listener.port))
        is_on_loopback = listener.host in LOOPBACK_HOSTS
        own_hosts = {"", listener.host.lower(), *LOOPBACK_HOSTS}
        if not is_on_loopback:
            own_hosts.add(socket.gethostname().lower())
        if host.lower() in own_hosts:
            return
        addresses.append(address_text(host, port) if port else host)
        # A name of one word is usually that of a compose service, which only containers know.
        may_resolve = is_in_image or "." in host or ":" in host
        if may_resolve and not is_on_loopback:
            level = logging.INFO
    logging.getLogger("kbroker").log(
        level,
        "clients are told to connect to %s. If they cannot reach that address, change "
        "advertised.listeners (KAFKA_ADVERTISED_LISTENERS or --advertise)",
        " or ".join(addresses),
    )
