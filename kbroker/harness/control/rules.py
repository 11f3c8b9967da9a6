"""Fault rules. Each node matches them, but matches are counted centrally for the whole cluster."""

import random
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.system import commands

from .errors import ControlError, InvalidArgument
from .targets import Filter

if TYPE_CHECKING:
    from .messages import Fields

RULES_MAX: Final = 1000  # a new rule beyond that replaces the oldest inactive one
READ_REPLICA_VERSION: Final = 11  # of Fetch, from which a client can be sent to a follower

REQUEST: Final = "request"
REFUSE_CONNECTIONS: Final = "refuse_connections"
FILL_DISK: Final = "fill_disk"
ISOLATE: Final = "isolate"
REFUSE_LOGINS: Final = "refuse_logins"
UNTRUSTED_CERTIFICATE: Final = "untrusted_certificate"

# The APIs whose requests come from a member of a group.
OF_MEMBERS: Final = (
    "JoinGroup",
    "SyncGroup",
    "Heartbeat",
    "ConsumerGroupHeartbeat",
    "ShareGroupHeartbeat",
    "StreamsGroupHeartbeat",
    "OffsetCommit",
    "TxnOffsetCommit",
)
# The fields of `Target` that decide which node serves a request of each API.
MOVED_BY: Final[dict[str, tuple[str, ...]]] = {
    **dict.fromkeys(("Produce", "Fetch", "ListOffsets"), ("topic", "partition")),
    **dict.fromkeys(("ShareFetch", "ShareAcknowledge"), ("topic", "partition")),
    **dict.fromkeys((*OF_MEMBERS, "OffsetFetch"), ("group",)),
    **dict.fromkeys(
        ("InitProducerId", "AddPartitionsToTxn", "AddOffsetsToTxn", "EndTxn"), ("transactional_id",)
    ),
}


class Effect(NamedTuple):
    """The fault that a rule injects into a matching request."""

    error: str | None = None
    delay: float | None = None
    no_response: bool = False
    disconnect: str | None = None
    after: bool = False  # the error comes after the request was carried out
    hold: bool = False
    max_bytes: int | None = None
    evict: bool = False
    move: bool = False
    redirect: bool = False  # a Fetch, to a follower
    damage: bool = False  # the checksums of the batches that a Fetch returns


class FaultRule(NamedTuple):
    """A fault to inject, and a filter for where it applies.

    A fault that is not on requests, such as a full disk, ignores `effect` and lasts until removed.
    """

    kind: str
    filter: Filter
    effect: Effect = Effect()
    internal: bool = False
    until: str | None = None  # the API whose first request after a hit ends the rule

    def fields(self) -> Fields:
        own = {"kind": self.kind, "internal": self.internal, "until": self.until}
        return own | self.filter._asdict() | self.effect._asdict()

    @classmethod
    def from_fields(cls, fields: Fields) -> FaultRule:
        matched = Filter(*(fields[name] for name in Filter._fields))
        effect = Effect(*(fields[name] for name in Effect._fields))
        return cls(fields["kind"], matched, effect, fields["internal"], fields["until"])


class CountedRule:
    """A fault rule with the number of times it has fired (`hits`), and limits on when it fires."""

    def __init__(
        self,
        rule_id: int,
        rule: FaultRule,
        count: int | None,
        probability: float,
        seed: int,
        skip: int,
    ) -> None:
        self.id = rule_id
        self.rule = rule
        self.hits = 0
        self.is_active = True
        self._count = count
        self._probability = probability
        self._seed = seed
        self._rng = random.Random(seed)
        self._skip = skip
        self._skipped = 0
        self._released = 0  # the hits up to this one are no longer held
        self._release = trio.Event()

    @property
    def held(self) -> int:
        """The number of requests that this fault rule is holding back until it is released."""
        return self.hits - self._released if self.rule.effect.hold else 0

    def take(self) -> bool:
        """Return True if the rule fires for this matching request, and count it if so."""
        if self._skipped < self._skip:
            self._skipped += 1
            return False
        if not self.is_active or self._rng.random() >= self._probability:
            return False
        self.hits += 1
        self.is_active = self.hits != self._count
        return True

    def hit_now(self) -> None:
        """Apply the fault rule to a request now, even if it was set to skip its first matches."""
        self._skipped = self._skip
        self.take()

    def release(self) -> None:
        """Resume the requests that the rule is holding now."""
        self._released = self.hits
        self._release.set()
        self._release = trio.Event()

    async def wait_released(self, hit: int) -> None:
        """Wait until the `hit`-th request that this rule has held is released."""
        while self._released < hit:
            await self._release.wait()

    def remove(self) -> None:
        self.is_active = False
        self.release()

    def fields(self) -> Fields:
        state = {"id": self.id, "hits": self.hits, "active": self.is_active}
        limits = {"skip": self._skip, "count": self._count, "probability": self._probability}
        return state | self.rule.fields() | limits

    def command(self) -> str:
        """Return the `kbroker control` arguments that add the same rule."""
        rule = self.rule
        if rule.kind == ISOLATE:
            return f"faults isolate {rule.filter.node}"
        options = rule.filter._asdict() | rule.effect._asdict()
        options |= {"skip": self._skip or None, "count": self._count, "internal": rule.internal}
        options |= {"until": rule.until}
        if self._probability < 1:
            options |= {"probability": self._probability, "seed": self._seed}
        words = ["faults", "add" if rule.kind == REQUEST else rule.kind.replace("_", "-")]
        for name, value in options.items():
            option = f"--{name.replace('_', '-')}"
            if value is True:
                words.append(option)
            elif str(value).startswith("-"):  # as a word of its own, it would be an option
                words.append(f"{option}={value}")
            elif value is not None and value is not False:
                words += [option, str(value)]
        return commands.join(words)


class Rules:
    """The fault rules of a cluster. Used-up and removed rules stay, so their counts can be read."""

    def __init__(self) -> None:
        self.by_id: dict[int, CountedRule] = {}
        self._last_id = 0

    def add(
        self,
        rule: FaultRule,
        count: int | None = None,
        probability: float = 1.0,
        seed: int = 0,
        skip: int = 0,
    ) -> CountedRule:
        """Add a rule. Raises ControlError if RULES_MAX rules are active."""
        if len(self.by_id) == RULES_MAX:
            ended = (each for each in self.by_id.values() if not (each.is_active or each.held))
            inactive = next(ended, None)
            if inactive is None:
                raise ControlError(f"There are {RULES_MAX} active rules already. Remove some.")
            del self.by_id[inactive.id]
        self._last_id += 1
        self.by_id[self._last_id] = CountedRule(self._last_id, rule, count, probability, seed, skip)
        return self.by_id[self._last_id]

    def get(self, rule_id: int) -> CountedRule:
        """Find a rule. Raises InvalidArgument if there is none with this id."""
        if rule_id not in self.by_id:
            raise InvalidArgument(f"There is no rule {rule_id}.")
        return self.by_id[rule_id]

    def active(self) -> list[CountedRule]:
        return [each for each in self.by_id.values() if each.is_active]

    def clear(self) -> None:
        for each in self.by_id.values():
            each.remove()
