"""The dependencies shared by a broker's fetchers."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.client.connection import Connect
    from kbroker.clock import Clock
    from kbroker.config import BrokerConfig
    from kbroker.log_dirs.moves import Moves
    from kbroker.log_dirs.store import LogStore
    from kbroker.partitions.throttles import Throttle


class Surroundings(NamedTuple):
    """A fetcher's dependencies. `address_of` returns a broker's host and port, or None."""

    config: BrokerConfig
    clock: Clock
    connect: Connect
    store: LogStore
    moves: Moves
    throttle: Throttle
    own_epoch: Callable[[], int]
    address_of: Callable[[int], tuple[str, int] | None]
