"""A simulation excuses a stopped broker only for an injected error, while that lasts."""

from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.node.broker import Broker
from kbroker.broker.node.errors import StartupError
from kbroker.storage.errors import DiskError, DiskFull

from .simulator.cluster import DATA, NOTICE_S, START_NOTICE_S, simulate

if TYPE_CHECKING:
    from .simulator.cluster import SimCluster

# Whether the disk gets space again, another reason for the stop, and whether it is excused
CASES = {
    "the disk is still full": (False, None, True),
    "the disk has had space for a while": (True, None, False),
    "the error is another one": (False, "a bug", False),
}


@pytest.mark.parametrize("case", CASES)
def test_a_stop_after_a_refused_write_is_excused_only_for_that_error_while_it_lasts(
    case: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    is_freed, reason, is_excused = CASES[case]

    async def story(cluster: SimCluster) -> None:
        node = cluster.node(1)
        await cluster.ready()
        node.disk.capacity = 1 << 30
        with pytest.raises(DiskFull) as refused:
            node.disk.check_room(DATA, 1 << 31)
        if is_freed:
            node.disk.capacity = None
        await trio.sleep(2 * NOTICE_S)

        async def fail(*_: object) -> None:
            raise refused.value if reason is None else DiskError(DATA, reason)

        monkeypatch.setattr(Broker, "_close", fail)
        node.stop()
        await node.ended()
        (error,) = node.errors
        assert node.is_excused(error) == is_excused

    simulate(story, limit_s=60)


@pytest.mark.parametrize(
    ("directory", "after_s", "is_excused"),
    [
        ("__cluster_metadata-0", 0, True),
        ("__cluster_metadata-0", START_NOTICE_S + 1, False),
        ("t-0", 0, False),
    ],
    ids=["the metadata find no space", "there has been space since", "a partition finds none"],
)
def test_a_full_disk_excuses_a_refused_start_only_while_it_lasts_and_not_for_a_partition(
    directory: str, after_s: float, is_excused: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def story(cluster: SimCluster) -> None:
        node = cluster.node(1)

        async def refuse(*_: object) -> None:
            node.disk.capacity = 0
            with pytest.raises(DiskFull) as refused:
                node.disk.check_room(f"{DATA}/{directory}/file", 1)
            node.disk.capacity = None
            await trio.sleep(after_s)
            raise StartupError(str(refused.value))

        monkeypatch.setattr(Broker, "__aenter__", refuse)
        node.start()
        await node.ended()
        (error,) = node.errors
        assert node.is_excused(error) == is_excused

    simulate(story, started=(), limit_s=60)
