"""Starts a broker or a cluster for each of several seeds, to try them side by side."""

from contextlib import ExitStack, contextmanager
from functools import partial
from typing import TYPE_CHECKING

from kbroker.compat.checking import CHECKS
from kbroker.testing import broker, cluster

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from kbroker.testing.operations import Operations

SETTINGS = {"offsets.topic.num.partitions": 2, "transaction.state.log.num.partitions": 2}


@contextmanager
def under_chaos(
    seeds: Iterable[int | None], topics: list[str], nodes: int = 1, allow: Sequence[str] = ()
) -> Iterator[list[Operations]]:
    """Run the brokers during the block. The seed None stands for one without chaos."""
    start = broker if nodes == 1 else partial(cluster, nodes=nodes)
    checks = {"check": True, "allow": allow} if CHECKS.is_on else {}
    with ExitStack() as stack:
        yield [
            stack.enter_context(start(topics=topics, settings=SETTINGS, chaos=seed, **checks))
            for seed in seeds
        ]
