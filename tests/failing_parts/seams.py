"""Injects unexpected exceptions into broker functions that are called for one part of a request.

A `Watch` traces every call that is made for a request. A call's arguments show which part it
concerns: a topic name or id, a partition index, a group, a member, a path, or an object that has
one of these. A call that concerns exactly one part is a seam, unless it catches failures itself
(with `except Exception`) or is listed in `NO_SEAMS`. A private function is exempted in its source
instead, by the comment `_MARK` above it, so that it can be renamed.
"""

import ast
import linecache
import os
import sys
from collections import Counter
from functools import cache
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE, CO_GENERATOR
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import kbroker
import kbroker.broker.server
import kbroker.common.java_order
import kbroker.controller
import kbroker.storage
import kbroker.wire
from kbroker.broker.coordinators.group.classic.group import ClassicGroup
from kbroker.broker.coordinators.group.shard import GroupShard
from kbroker.broker.coordinators.runtime.driver import CoordinatorRuntime
from kbroker.broker.coordinators.transaction.shard import TransactionShard
from kbroker.broker.errors import refusal
from kbroker.broker.log_dirs.store import LogStore
from kbroker.broker.partitions.fetch_sessions import FetchPartition
from kbroker.broker.partitions.flusher import Flusher
from kbroker.broker.partitions.partition import Partition
from kbroker.controller.image.metadata_image import MetadataImage

if TYPE_CHECKING:
    from collections.abc import Mapping
    from types import CodeType, FrameType

    Part = str | int

# In a checkout without symbolic links, the last two are not below the first.
_FOLDERS: Final = tuple(
    each.__path__[0] + os.sep for each in (kbroker, kbroker.controller, kbroker.storage)
)
_WIRE: Final = kbroker.wire.__path__[0] + os.sep  # messages: they hold values
_RESUMED: Final = CO_COROUTINE | CO_GENERATOR | CO_ASYNC_GENERATOR
# Every handler runs below this package, also when it continues after a wait.
_SERVER: Final = kbroker.broker.server.__path__[0] + os.sep
_ORDER: Final = kbroker.common.java_order.__file__  # it concerns the order of all parts
_MARK: Final = "# No fault injection:"
NO_SEAMS: Final = {
    FetchPartition.__init__.__qualname__: "holds values",
    Partition.add_listener.__qualname__: "puts into a set",
    Partition.remove_listener.__qualname__: "takes out of a set",
    ClassicGroup.park_join.__qualname__: "is the middle of a change of a group's members",
}
# Records in the log are being replayed, and can no longer be refused.
_REPLAYS: Final = {
    each.__qualname__
    for each in (
        MetadataImage.apply,
        GroupShard.replay,
        GroupShard.replay_written,
        TransactionShard.replay_written,
    )
}
# One file has the offsets of all parts, so they succeed or fail together.
_CHECKPOINT: Final = LogStore.write_offset_checkpoints.__qualname__
# These work for the whole broker, and contain their failures without failing any request's part.
_SYNCS: Final = {
    each.__qualname__ for each in (Flusher._start, Flusher._finish, CoordinatorRuntime._syncs)
}
# The attributes that show which part an object concerns.
_ATTRIBUTES: Final = (
    "topic",
    "name",
    "topic_name",
    "topic_id",
    "index",
    "partition",
    "partition_index",
    "group_id",
    "resource_name",
    "member_id",
    "transactional_id",
    "path",
    "directory",
)


class Planted(Exception):
    """An exception that no broker code expects."""


class Seam(NamedTuple):
    """One call of a function for the part: the first or the last, if there are several."""

    code: CodeType
    nth: int

    def __str__(self) -> str:
        return f"{self.code.co_qualname} of {self.code.co_filename}, call {self.nth}"


class Watch:
    """A context manager that counts the calls for the part `bad`, and fails one of them.

    `names` maps every identifier of a part (name, id, path) to that part.
    """

    def __init__(
        self,
        names: Mapping[object, Part],
        bad: Part,
        seam: Seam | None = None,
        failure: Exception | None = None,
    ) -> None:
        self.has_failed = False
        self._names = names
        self._bad = {bad}
        self._seam = seam
        self._failure = failure or Planted("planted")
        self._calls: Counter[CodeType] = Counter()
        self._begun: list[FrameType] = []

    def __enter__(self) -> Watch:
        self._before = sys.gettrace()
        sys.settrace(self._on_event)
        return self

    def __exit__(self, *_: object) -> None:
        sys.settrace(self._before)
        self._begun.clear()

    @property
    def seams(self) -> list[Seam]:
        """Return the seams in the order of their first calls."""
        return [
            Seam(code, nth)
            for code, calls in self._calls.items()
            for nth in dict.fromkeys((1, calls))
        ]

    def _on_event(self, frame: FrameType, event: str, _: object) -> None:
        code = frame.f_code
        if (
            event != "call"
            or not code.co_filename.startswith(_FOLDERS)
            or code.co_filename.startswith((_WIRE, _ORDER))
            or code.co_qualname in NO_SEAMS
            or (self._seam is not None and (self.has_failed or code is not self._seam.code))
            or not self._is_about_the_part(frame)
            or _is_guard(code)
            or _MARK in linecache.getline(code.co_filename, code.co_firstlineno - 1)
            or not _serves_a_request(frame)
        ):
            return
        if code.co_flags & _RESUMED:
            if any(frame is each for each in self._begun):
                return  # a resumed frame is not a new call
            self._begun.append(frame)
        self._calls[code] += 1
        if self._seam is not None and self._calls[code] == self._seam.nth:
            self.has_failed = True
            raise self._failure

    def _is_about_the_part(self, frame: FrameType) -> bool:
        code = frame.f_code
        count = code.co_argcount + code.co_kwonlyargcount
        values = frame.f_locals
        found: set[Part] = set()
        for name in code.co_varnames[:count]:
            if name in values:
                self._look(values[name], found)
        return found == self._bad

    def _look(self, value: object, found: set[Part]) -> None:
        if isinstance(value, (str, bytes, int)):
            self._look_up(value, found)
        elif isinstance(value, tuple):
            for each in value:
                self._look_up(each, found)
        else:
            for name in _ATTRIBUTES:
                self._look_up(getattr(value, name, None), found)

    def _look_up(self, value: Any, found: set[Part]) -> None:
        if type(value) not in (str, bytes, int):
            return
        part = self._names.get(value)
        if part is None and type(value) is str and "/" in value:
            # A file's path contains its owner: /data/topic-0/00000000000000000000.log
            pieces = value.split("/")
            part = next((self._names[each] for each in pieces if each in self._names), None)
        if part is not None:
            found.add(part)


def _is_guard(code: CodeType) -> bool:
    """Return True if the function turns any exception into a result."""
    if refusal.__name__ in code.co_names:
        return True
    return "Exception" in code.co_names and any(
        line in _catch_all_lines(code.co_filename) for _, _, line in code.co_lines()
    )


@cache
def _catch_all_lines(path: str) -> set[int]:
    """Return the lines of a file's `except Exception` clauses that do not end with `raise`."""
    return {
        node.lineno
        for node in ast.walk(ast.parse(Path(path).read_text("utf-8")))
        if isinstance(node, ast.ExceptHandler)
        and getattr(node.type, "id", None) == "Exception"
        and not isinstance(node.body[-1], ast.Raise)
    }


def _serves_a_request(frame: FrameType) -> bool:
    """Return True if the frame serves a request, and no replay, checkpoint or sync."""
    caller: FrameType | None = frame
    while caller is not None:
        code = caller.f_code
        if code.co_filename.startswith(_SERVER):
            return True
        if code.co_qualname in (*_REPLAYS, *_SYNCS, _CHECKPOINT):
            return False
        caller = caller.f_back
    return False
