"""The dependencies shared by a broker's fetchers."""

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.log_dirs.moves import Moves
    from kbroker.broker.log_dirs.store import LogStore
    from kbroker.broker.partitions.rolls import Rolls
    from kbroker.broker.partitions.throttles import Throttle
    from kbroker.client.connection import Connect
    from kbroker.common.clock import Clock
    from kbroker.config import BrokerConfig


class FetcherDependencies(NamedTuple):
    """A fetcher's dependencies. `address_of` returns a broker's host and port, or None."""

    config: BrokerConfig
    clock: Clock
    connect: Connect
    store: LogStore
    moves: Moves
    rolls: Rolls
    throttle: Throttle
    own_epoch: Callable[[], int]
    address_of: Callable[[int], tuple[str, int] | None]
