"""The result of a decision about one modern group, which can read its own writes."""

from typing import TYPE_CHECKING, Any, Self

from kbroker.broker.coordinators.group.classic.result import OnCommit
from kbroker.broker.coordinators.group.records import ModernRecord, Record
from kbroker.broker.coordinators.runtime.result import Result

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.coordinators.group.records import RecordKind
    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.wire.message import Message

    from .group import AnyGroup


class Change[GroupT: AnyGroup](Result[Record, OnCommit, Any]):
    """A context manager in which the group shows the records written so far.

    The end of the block restores the group. It changes for good only when the records are in the
    log and are replayed, so neither an exception nor a failed append leaves a trace.
    """

    __slots__ = ("_effects", "_undo", "group")

    def __init__(self, group: GroupT, now: Now) -> None:
        super().__init__(now)
        self.group = group
        self._undo: list[tuple[RecordKind[Any], str, object]] = []
        self._effects: list[Callable[[], object]] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        while self._undo:
            self.group.put(*self._undo.pop())
        if error_type is None and not self.records:
            self.run_effects()

    def write[ValueT: Message](
        self, kind: RecordKind[ValueT], name: str, value: ValueT | None
    ) -> None:
        """Add a record, or a tombstone if `value` is None."""
        self.records.append(ModernRecord(kind, self.group.group_id, name, value))
        self._undo.append((kind, name, self.group.put(kind, name, value)))

    def write_unseen[ValueT: Message](
        self, kind: RecordKind[ValueT], name: str, value: ValueT
    ) -> None:
        """Add a record that the decision does not read back. This needs no `with` block."""
        self.records.append(ModernRecord(kind, self.group.group_id, name, value))

    def after_write(self, effect: Callable[[], object]) -> None:
        """Call `effect` once all records are appended and replayed, for state outside the log."""
        self._effects.append(effect)

    def run_effects(self) -> None:
        effects, self._effects = self._effects, []
        for effect in effects:
            effect()
