"""Starts a broker or a cluster for each of several seeds, to try them side by side."""

from __future__ import annotations

from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

from compat.checking import CHECKS
from kbroker.testing import broker, cluster

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kbroker.testing.operations import Operations

SETTINGS = {"offsets.topic.num.partitions": 2, "transaction.state.log.num.partitions": 2}


@contextmanager
def under_chaos(
    seeds: Iterable[int | None], topics: list[str], nodes: int = 1
) -> Iterator[list[Operations]]:
    """Run the brokers during the block. The seed None stands for one without chaos."""
    with ExitStack() as stack:
        yield [
            stack.enter_context(
                broker(topics=topics, settings=SETTINGS, chaos=seed, check=CHECKS.is_on)
                if nodes == 1
                else cluster(
                    nodes=nodes, topics=topics, settings=SETTINGS, chaos=seed, check=CHECKS.is_on
                )
            )
            for seed in seeds
        ]
