"""The settings of an application, and how they are drawn so that every pair of values occurs."""

from enum import StrEnum
from itertools import combinations, product
from math import prod
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection
    from random import Random

CANDIDATES = 10  # for each application, of which the one with the most new pairs is taken


class Setting(StrEnum):
    """A way in which an application differs from the plain one. It has one value of each name.

    The plain application has one topic, one producer with acks=all that waits for each response,
    and one consumer without a group that commits nothing. It uses the newest versions.
    """

    ACKS_0 = "producer=acks-0"
    ACKS_1 = "producer=acks-1"
    IDEMPOTENT = "producer=idempotent"
    TRANSACTIONAL = "producer=transactional"
    GZIP = "codec=gzip"
    SNAPPY = "codec=snappy"
    LZ4 = "codec=lz4"
    ZSTD = "codec=zstd"
    MANY_WRITES = "writes=many"
    PIPELINED = "in-flight=5"
    VARIED_RECORDS = "records=varied"
    LARGE_RECORDS = "records=large"
    PLAIN_SECOND_PRODUCER = "second-producer=plain"
    SIMILAR_SECOND_PRODUCER = "second-producer=similar"
    RECONNECTS = "reconnects=on"
    IDLE = "idle=on"
    TWO_TOPICS = "topics=2"
    FETCH_SESSION = "fetch-session=on"
    SMALL_FETCHES = "fetch-limits=small"
    MIN_BYTES = "fetch-limits=min-bytes"
    READ_COMMITTED = "isolation=read_committed"
    RACK = "rack=on"
    SEEKS = "seeks=on"
    CLASSIC_GROUP = "group=classic"
    CONSUMER_GROUP = "group=consumer"
    CHANGING_MEMBERS = "members=changing"
    SLOW_MEMBER = "members=slow"
    STATIC_MEMBERS = "members=static"
    PERIODIC_COMMITS = "commits=periodic"
    REBALANCE_COMMITS = "commits=in-rebalances"
    TRANSACTIONAL_COMMITS = "commits=transactional"
    LIBRDKAFKA_VERSIONS = "versions=librdkafka"
    KAFKAJS_VERSIONS = "versions=KafkaJS"

    @property
    def key(self) -> str:
        return self.partition("=")[0]


type Settings = frozenset[Setting]
type Choice = tuple[str, str]  # a key and its setting, or "" for the plain value

NO_GROUP: Choice = "group", ""
NEED_A_GROUP = frozenset(
    (
        Setting.CHANGING_MEMBERS,
        Setting.SLOW_MEMBER,
        Setting.STATIC_MEMBERS,
        Setting.REBALANCE_COMMITS,
    )
)


def value_of(settings: Settings, key: str) -> str:
    """Return the value that an application has for a key, or "" for the plain one."""
    return next((one.partition("=")[2] for one in settings if one.key == key), "")


def described(settings: Collection[Setting]) -> str:
    return " ".join(one for one in Setting if one in settings)


def draw(available: Collection[Setting], random: Random) -> list[Settings]:
    """Return the settings of few applications, in which every possible pair of values occurs."""
    has_groups = any(one.key == "group" for one in available)
    choices: dict[str, list[Choice]] = {one.key: [(one.key, "")] for one in Setting}
    for one in Setting:
        if one in available and (has_groups or one not in NEED_A_GROUP):
            choices[one.key].append((one.key, one))
    missing = {
        frozenset(pair)
        for two in combinations(choices.values(), 2)
        for pair in product(*two)
        if _fit(*pair)
    }
    drawn = []
    while missing:
        # The keys with the most values decide how many applications it takes, so they go first.
        sizes = {pair: prod(len(choices[key]) for key, _ in pair) for pair in missing}
        largest = max(sizes.values())
        pairs = sorted(sorted(pair) for pair in missing if sizes[pair] == largest)
        candidates = [
            _completed(random.choice(pairs), choices, missing, random) for _ in range(CANDIDATES)
        ]
        best = max(candidates, key=lambda row: len(_pairs(row) & missing))
        missing -= _pairs(best)
        drawn.append(frozenset(Setting(value) for _, value in best if value))
    return drawn


def _completed(
    pair: list[Choice],
    choices: dict[str, list[Choice]],
    missing: set[frozenset[Choice]],
    random: Random,
) -> list[Choice]:
    """Add a value for each other key, each time one that forms the most missing pairs."""
    row = list(pair)
    others = [key for key in choices if key not in dict(pair)]
    random.shuffle(others)
    for key in sorted(others, key=lambda key: -len(choices[key])):
        fitting = [one for one in choices[key] if all(_fit(one, other) for other in row)]
        random.shuffle(fitting)
        row.append(max(fitting, key=lambda one: sum({one, other} in missing for other in row)))
    return row


def _pairs(row: list[Choice]) -> set[frozenset[Choice]]:
    return set(map(frozenset, combinations(row, 2)))


def _fit(*pair: Choice) -> bool:
    return NO_GROUP not in pair or not any(value in NEED_A_GROUP for _, value in pair)
