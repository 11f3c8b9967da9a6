"""Limits how fast one IP address opens connections (KIP-612). Source: ConnectionQuotas.

A connection above `connection_creation_rate` is not served. It is closed after its throttle time,
so that its client does not come back at once.
"""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.security.hosts import parse_address, parse_quota_address
from kbroker.controller.quota_entities import CONNECTION_CREATION_RATE, IP, Quota

if TYPE_CHECKING:
    from kbroker.broker.requests.usage import Accounts
    from kbroker.common.network.transport import Transport
    from kbroker.controller.image.metadata_image import MetadataImage

# Throttled connections that wait to be closed. Further ones are closed at once.
HELD_MAX: Final = 100


class AddressQuotas:
    """The connection rates of the addresses of one broker's clients."""

    def __init__(self, image: MetadataImage, rates: Accounts) -> None:
        self._image = image
        self._rates = rates
        self._revision: object = None
        self._limits: dict[object, float] = {}  # by address; None is the default
        self._held = 0

    def admit(self, transport: Transport, nursery: trio.Nursery) -> bool:
        """Count a new connection, or return False and have it closed in the nursery."""
        self._refresh()
        address = parse_address(transport.peer_address[0])
        limit = self._limits.get(address, self._limits.get(None))
        if limit is None:
            return True
        now_s = trio.current_time()
        rate = self._rates.rate(Quota(limit, (CONNECTION_CREATION_RATE, str(address), "")))
        rate.record(now_s)
        delay_s = rate.delay_s(limit, now_s, self._rates.window_s)
        if not delay_s:
            return True
        rate.take_back(1)
        if self._held < HELD_MAX:
            self._held += 1
            nursery.start_soon(self._close_later, transport, delay_s)
        else:
            transport.close()
        return False

    async def _close_later(self, transport: Transport, delay_s: float) -> None:
        try:
            await trio.sleep(delay_s)
        finally:
            self._held -= 1
            transport.close()

    def _refresh(self) -> None:
        kept = self._image.kept
        if self._revision is kept.quota_revision:
            return
        self._revision = kept.quota_revision
        self._limits = {}
        for (entity, key), record in kept.quotas.items():
            if key == CONNECTION_CREATION_RATE:
                name = dict(entity).get(IP)
                address = None if name is None else parse_quota_address(name)
                if name is None or address is not None:
                    self._limits[address] = record.value
