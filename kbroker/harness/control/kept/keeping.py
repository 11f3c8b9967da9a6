"""Saves the files of a snapshot for a failed test.

Unlike the operation `snapshot`, this stops no broker, since other tests may share it. And the hub
reads the files itself, since the test may have killed a node. They open as after a crash.
"""

from collections import defaultdict
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import Disconnected
from kbroker.common.clock import SystemClock
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.harness.control.agent.files import read_files
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.operations import perform
from kbroker.local.kept_files import files_to_replace
from kbroker.storage.file_names import LOG, OFFSET_INDEX, TIME_INDEX

from .archive import BYTES_MAX, KeptNode, Manifest, write_archive
from .timeline import Timeline

if TYPE_CHECKING:
    from kbroker.harness.control.calls import Files
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.node import Node

READS_MAX: Final = 5
CHECKPOINT_S: Final = 10.0
# A running broker has reserved 10 MB for each active index, and a start rebuilds missing ones.
_REBUILT: Final = (OFFSET_INDEX, TIME_INDEX)


async def keep(
    hub: Hub, directory: str, test: str, report: str, run_began_s: float, began_s: float = 0
) -> str:
    """Save all data in a hidden file, and return its path for `publish`. Raises ControlError."""
    await hub.check_whole("That")
    try:
        await trio.to_thread.run_sync(files_to_replace, directory, run_began_s)  # fails early
        if hub.modes.check:
            with trio.move_on_after(CHECKPOINT_S), suppress(ControlError):  # the library says why
                report += "\n" + (await perform(hub, "findings", {}))["report"]
        async with hub.lock:
            await (timeline := Timeline(hub, began_s)).collect()
            time_ms, leaders = SystemClock().wall_ms(), await _checkpoint(hub)
            files: Files = {}
            for node in (nodes := hub.select(None)):
                files |= await trio.to_thread.run_sync(_read, node, BYTES_MAX // len(nodes))
        files = await trio.to_thread.run_sync(_with_equal_replicas, files, leaders)
        kept, story = list(map(_describe, nodes)), await timeline.story(files)
        manifest = Manifest(test, time_ms, report, hub.registry is not None, kept, story)
        return await trio.to_thread.run_sync(write_archive, directory, manifest, files)
    except OSError as error:
        raise ControlError(str(error)) from error


async def _checkpoint(hub: Hub) -> set[tuple[int, str]]:
    """Save the log start offsets. Return each leader with the name of its partition."""
    leaders: set[tuple[int, str]] = set()
    # The files of nodes that are down or hang are taken as they are.
    with trio.move_on_after(CHECKPOINT_S), suppress(Disconnected):
        for node in await hub.running():
            leaders.update((node.id, each) for each in await node.ask(Calls.checkpoint))
    return leaders


def _directories(node: Node) -> list[str]:
    return list(dict.fromkeys([*node.log_dirs, node.metadata_dir]))


def _describe(node: Node) -> KeptNode:
    keys = node.keys | ({} if node.release is None else {"kbroker.release": node.release})
    number = _directories(node).index
    return KeptNode(node.id, keys, list(map(number, node.log_dirs)), number(node.metadata_dir))


def _read(node: Node, bytes_max: int) -> Files:
    """Read a node's files, with their paths in the archive. Raises ControlError and OSError."""
    files: Files = {}
    left = bytes_max
    for number, directory in enumerate(_directories(node)):
        try:
            found = _read_while_in_use(directory, left)
        except ControlError:
            raise ControlError(f"Node {node.id} has more than {bytes_max >> 20} MiB.") from None
        for path, content in found.items():
            files[f"{node.id}/{number}{path.removeprefix(directory.rstrip('/'))}"] = content
            left -= len(content or b"")
    return files


def _read_while_in_use(directory: str, bytes_max: int) -> Files:
    for _ in range(READS_MAX - 1):
        with suppress(FileNotFoundError):  # the broker has just renamed or deleted a file
            return read_files([directory], bytes_max, _REBUILT)
    return read_files([directory], bytes_max, _REBUILT)


def _with_equal_replicas(files: Files, leaders: set[tuple[int, str]]) -> Files:
    """Give all replicas of a partition the log of its leader, or else the longest log.

    The opened cluster elects its leaders anew, and one that was behind would lose records.
    """
    result: Files = {}
    logs: dict[str, Files] = defaultdict(dict)
    for path, content in files.items():
        match path.split("/"):
            case [node, number, partition, name] if partition != f"{CLUSTER_METADATA}-0":
                logs[f"{node}/{number}/{partition}"][name] = content
            case _:
                result[path] = content

    def rank(replica: str) -> tuple[bool, str, int]:
        node, _, partition = replica.split("/")
        last = max((name for name in logs[replica] if name.endswith(LOG)), default="")
        return (int(node), partition) in leaders, last, len(logs[replica].get(last) or b"")

    def identity(replica: str) -> tuple[str, bytes | None]:
        return replica.rpartition("/")[2], logs[replica].get("partition.metadata")  # the topic id

    best = {identity(each): logs[each] for each in sorted(logs, key=rank)}
    for replica in logs:
        result |= {f"{replica}/{name}": each for name, each in best[identity(replica)].items()}
    return result
