"""Damage to the files of a stopped node, and what an operator does if the node refuses them."""

from typing import TYPE_CHECKING

from tests.kbroker.broker.node import side_files
from tests.sim.checks.losses import Cause
from tests.sim.checks.model import Violation
from tests.sim.checks.stored import BATCH, BEFORE_LENGTH, HEADER_BYTES, SEGMENT
from tests.sim.simulator.cluster import DATA

if TYPE_CHECKING:
    from random import Random

    from tests.sim.checks.losses import Replica
    from tests.sim.checks.model import Model
    from tests.sim.checks.replicas import Replicas
    from tests.sim.simulator.cluster import Node

DAMAGES = ("side files", "lost segment", "shortened segment", "lost folder", "flipped bit")
# An older copy makes a start skip the recovery after a crash, which docs/durability.md warns of.
NOT_FROM_BACKUPS = (".kafka_cleanshutdown",)
Contents = dict[str, bytes]  # by path within the log directory


class Damages:
    """Damages nodes, and tells `replicas` what is destroyed."""

    def __init__(self, replicas: Replicas, model: Model) -> None:
        self._replicas = replicas
        self._model = model
        self._damaged: dict[tuple[Node, str], bytes | None] = {}  # the last contents of side files
        self._older: dict[Node, dict[str, Contents]] = {}
        self._originals: dict[Node, dict[str, bytes | None]] = {}  # of files that may be refused
        self._altered_segments: set[tuple[Node, str]] = set()  # by path

    def keep_copy(self, node: Node) -> None:
        """Copy a node's files, for a later damage to restore."""
        damage = "from a run" if node.is_running else "from a stop"
        self._older.setdefault(node, {})[damage] = node.disk.files(DATA)

    def forget(self, node: Node) -> None:
        """Forget the copies of a node's files, because its disk was replaced."""
        self._older.pop(node, None)
        self._originals.pop(node, None)

    def inflict(self, node: Node, damage: str, rng: Random) -> None:
        """Damage a stopped node in one of the ways of DAMAGES, if it has such files."""
        assert not node.is_running
        node.disk.sync_device(0)  # an operator is slower than the page cache
        if damage == "side files":
            self._damage_side_files(node, node.disk.files(DATA), rng)
            return
        root = rng.choice(node.log_dirs) if len(node.log_dirs) > 1 else DATA
        files = node.disk.files(root)
        segments: dict[str, list[str]] = {}
        for path in files:
            directory = path.partition("/")[0]
            is_open = self._replicas.has_replica(node, f"{root}/{directory}")
            if is_open and path.endswith(SEGMENT) and files[path]:
                segments.setdefault(directory, []).append(path)
        if not segments:
            return
        directory = rng.choice(sorted(segments))
        paths = segments[directory]
        at = rng.choice((len(paths) - 1, rng.randrange(len(paths)), rng.randrange(len(paths))))
        path, content = paths[at], files[paths[at]]
        is_clean = self._replicas.has_stopped_cleanly(node) and "kbroker.sizes" in files
        cause = Cause.AFTER_STOP if is_clean else Cause.UNNOTICED
        changes: dict[str, bytes | None]
        match damage:
            case "lost folder":
                changes = {directory: None}
            case "lost segment":
                changes = dict.fromkeys(rng.choice((paths, paths[at:], *[[path]] * 4)))
            case "shortened segment":
                cuts = (0, len(content) - 2, rng.choice(_positions(content)))
                changes = {path: content[: rng.choice(cuts)]}
            case "flipped bit":
                changes, cause = {path: _flipped(content, rng)}, Cause.FLIPPED_BIT
            case _:
                raise ValueError(damage)
        self._model.remark(f"{node.name} has a {damage}: {', '.join(changes)}")
        self._model.count(f"fault: {damage}", directory.rpartition("-")[0])
        with self._replicas.fault(node, cause, f"{root}/{directory}"):
            _put(node, changes, root)
        if changes.get(path):
            self._altered_segments.add((node, f"{root}/{path}"))

    def has_left_invalid(self, replica: Replica) -> bool:
        """Return whether a replica has invalid bytes that a fault explains.

        Damage to a batch that compaction has emptied destroys no record, yet followers stop at it.
        """
        return any(
            replica.destroyed or (replica.node, path) in self._altered_segments
            for path in replica.files.invalid_segments
        )

    def remove_invalid(self, node: Node, directory: str) -> None:
        """Delete a partition's directory on a stopped node, as docs/repairs.md advises."""
        if not node.disk.exists(directory):
            return  # a reassignment has removed the replica
        self._model.remark(f"an operator deletes {directory} on {node.name}")
        with self._replicas.fault(node, Cause.UNNOTICED, directory):
            node.disk.put(directory, None)

    def _damage_side_files(self, node: Node, files: Contents, rng: Random) -> None:
        kinds = {kind for path in files if (kind := side_files.kind_of(path))}
        place, key = rng.choice(sorted(kinds))
        damage = rng.choice(side_files.DAMAGES)
        older = self._older.get(node, {})
        if damage.startswith("from") and (damage not in older or key in NOT_FROM_BACKUPS):
            damage = "deleted"
        directories = {path.rpartition("/")[0] for path in files}
        damaged = side_files.damaged(files, place, key, damage, older)
        changes = {
            path: damaged.get(path)
            for path in sorted(files.keys() | damaged.keys())
            if damaged.get(path) != files.get(path) and path.rpartition("/")[0] in directories
        }
        self._model.remark(f"{node.name} has its {key} files ({place}) {damage}")
        self._model.count("fault: side files", times=bool(changes))
        if side_files.KINDS[place][key].may_refuse:
            originals = self._originals.setdefault(node, {})
            for path in changes:
                originals.setdefault(path, files.get(path))
                self._damaged[node, path] = changes[path]
        self._replicas.note_side_damage(node, key)
        _put(node, changes)

    def restore(self, node: Node) -> bool:
        """Restore the side files that a stopped node may have refused. Return False if none."""
        originals = self._originals.pop(node, {})
        if node.errors and originals and not node.is_excused(node.errors[-1]):
            error = node.errors.pop()
            self._model.count("a refused start names the file")
            if not any(_name_of(path) in repr(error) for path in originals):
                raise Violation(
                    f"{node.name} refuses {sorted(originals)} with {error!r}"
                ) from error
        exists = node.disk.exists
        _put(
            node,
            {
                path: content
                for path, content in originals.items()
                if exists(
                    f"{DATA}/{path}" if content is None else f"{DATA}/{path}".rpartition("/")[0]
                )
            },
        )
        return bool(originals)

    def may_refuse(self, node: Node) -> bool:
        """Return whether the node has damaged files that it may refuse."""
        return bool(self._originals.get(node))

    def accept(self, node: Node) -> None:
        """Forget the originals of the files that a started node has replaced or does without.

        A later start may still refuse a malformed file that this one has left in place.
        """
        files = node.disk.files(DATA) if self._originals.get(node) else {}
        self._originals[node] = {
            path: content
            for path, content in self._originals.get(node, {}).items()
            if path in files and files[path] == self._damaged[node, path]
        }


def _name_of(path: str) -> str:
    """Return the part of a path that an error must show. A missing snapshot's epoch is unknown."""
    first, _, last = path.rpartition("/")[2].rpartition("-")
    return f"{first}-" if first.isdigit() else last


def _put(node: Node, changes: dict[str, bytes | None], root: str = DATA) -> None:
    for path, content in changes.items():
        node.disk.put(f"{root}/{path}", content)


def _positions(content: bytes) -> list[int]:
    """Return the positions of the batches in a segment, and at least 0."""
    found = [0]
    while found[-1] + HEADER_BYTES <= len(content):
        size = BEFORE_LENGTH + BATCH.unpack_from(content, found[-1])[1]
        if size < HEADER_BYTES or found[-1] + size >= len(content):
            break
        found.append(found[-1] + size)
    return found


def _flipped(content: bytes, rng: Random) -> bytes:
    """Flip a bit in the records of one batch."""
    starts = _positions(content)
    start, end = rng.choice(list(zip(starts, [*starts[1:], len(content)], strict=True)))
    changed = bytearray(content)
    changed[rng.randrange(min(start + HEADER_BYTES, end - 1), end)] ^= 1 << rng.randrange(8)
    return bytes(changed)
