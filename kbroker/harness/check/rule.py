"""The base class of the checker's rules, and the size-limited dicts that hold their state."""

from collections import OrderedDict
from typing import TYPE_CHECKING, Any, ClassVar, Final

from kbroker.common.text import printable

from .events import Place
from .findings import CheckFinding, TracedFinding
from .logs import LogQuestion

if TYPE_CHECKING:
    from collections.abc import Callable, Hashable, Iterable, Iterator

    from .events import Origin
    from .findings import Level

ENTRIES_MAX: Final = 10_000
GRACE_S: Final = 10.0  # the time that a client has to disprove a suspicion

type Claim = CheckFinding | LogQuestion


class Table[K, V](OrderedDict[K, V]):
    """A size-limited dict. When it is full, `put` evicts the least recently written entry."""

    def __init__(self, limit: int, on_overflow: Callable[[], None] = lambda: None) -> None:
        super().__init__()
        self.has_overflowed = False
        self._limit = limit
        self._on_overflow = on_overflow

    def put(self, key: K, value: V) -> V:
        self[key] = value
        self.move_to_end(key)
        if len(self) > self._limit:
            self.popitem(last=False)
            self.has_overflowed = True
            self._on_overflow()
        return value


class CheckRule:
    """Base class of the rules, each of which detects one kind of client mistake.

    Events arrive in methods such as `on_written`. A rule reports a `Claim`: a finding, or a log
    query that may produce one. It appends to `claims` if it is certain, calls `suspect` if later
    requests may clear the client, and yields from `verdicts` if it must wait until the clients have
    finished.
    """

    NAME: ClassVar[str]
    # Whether the rule draws conclusions from a missing request, which may have gone to another
    # broker.
    NEEDS_ALL_BROKERS: ClassVar[bool] = True
    # Whether its tables describe what clients remember, which a reset does not change.
    KEEPS_TABLES: ClassVar[bool] = False

    def __init__(self) -> None:
        self.claims: list[Claim] = []
        self.unchecked: dict[str, None] = {}  # sentences, each once
        self._suspicions: Table[Hashable, tuple[float, Claim]] = self.table("suspicions")

    def successor(self) -> CheckRule:
        """Return the rule instance to use after the broker was reset or events were lost."""
        if not self.KEEPS_TABLES:
            return type(self)()
        self._suspicions.clear()
        return self

    def table(self, what: str, limit: int = ENTRIES_MAX) -> Table[Any, Any]:
        sentence = f"{self.NAME} remembers only the last {limit:,} {what}."
        return Table(limit, lambda: self.unchecked.setdefault(sentence))

    def suspect(self, key: Hashable, time_s: float, claim: Claim) -> None:
        """Report a possible mistake after a grace period, unless `dismiss(key)` is called first.

        It is reported earlier if the clients finish.
        """
        if key in self._suspicions:
            self.confirm(key)
        self._suspicions.put(key, (time_s, claim))

    def dismiss(self, key: Hashable) -> None:
        self._suspicions.pop(key, None)

    def confirm(self, key: Hashable) -> None:
        if key in self._suspicions:
            self.claims.append(self._suspicions.pop(key)[1])

    def pass_time(self, now_s: float) -> None:
        while self._suspicions:
            key, (time_s, _) = next(iter(self._suspicions.items()))
            if now_s - time_s < GRACE_S:
                return
            self.confirm(key)

    def final_claims(self) -> Iterator[Claim]:
        """Yield what the rule would report if the clients finished now, without changing state."""
        yield from (claim for _, claim in self._suspicions.values())
        yield from self.verdicts()

    def verdicts(self) -> Iterable[Claim]:
        return ()

    def provisional(self) -> Iterable[CheckFinding]:
        """Return findings that are certain, but whose stated cause later events may correct."""
        return ()

    def finding(
        self,
        level: Level,
        by: Origin,
        where: Place | str | None,
        message: str,
        cause: str,
        fix: str,
        *,
        group: str | None = None,
        offsets: Iterable[int] = (),
    ) -> CheckFinding:
        """Build a finding about the client that sent the request `by`.

        `where` is the affected partition or topic, if any.
        """
        return TracedFinding(
            by=by,
            rule=self.NAME,
            level=level,
            message=printable(message),
            cause=printable(cause),
            fix=printable(f"{fix}."),
            client_id=by.client_id,
            software=by.software,
            topic=where.topic if isinstance(where, Place) else where,
            partition=where.partition if isinstance(where, Place) else None,
            group=group,
            offsets=list(offsets),
            provoked_by=list(by.faults),
        )
