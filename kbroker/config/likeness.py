"""Suggestions for keys that no Kafka knows.

A suggestion must be right, or there is none. Therefore a word that occurs in keys is never taken
for a misspelling of another such word (`fetch.min.bytes` is not `fetch.max.bytes`). A key that
resembles one of a client's keys is assumed to be that one.
"""

import re
from functools import lru_cache
from typing import TYPE_CHECKING

from kbroker.config.keys.client import CLIENT_KEYS
from kbroker.config.keys.removed import FORMER_KEYS

from .broker_values import BROKER_KEYS, OWN_KEYS
from .topic import TOPIC_KEYS

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

SUGGESTIONS_MAX = 4
_WORD_LIKENESS_MIN = 0.65  # difflib ratio: one letter dropped, added, changed or swapped
_SEPARATORS = re.compile(r"[._\-]+")


def nearest(name: str) -> tuple[str, ...]:
    """Return the keys that `name` probably means, best first, or none if that is unclear."""
    topic_key = TOPIC_KEYS.get(name)
    if topic_key is not None and topic_key.synonyms:
        return (topic_key.synonyms[0].name,)
    words = _words(name)
    known = (*BROKER_KEYS, *OWN_KEYS, *FORMER_KEYS, *CLIENT_KEYS)
    for found in (_written_otherwise(words, known), _misspelt(name, words, known)):
        if found:
            is_clear = len(found) == 1 and found[0] not in CLIENT_KEYS
            return found if is_clear else ()
    return _cut_short(words)


def meant(names: tuple[str, ...]) -> str:
    """Format "did you mean ...?" for these keys, or "" if there are none."""
    if not names:
        return ""
    *others, last = names
    return f"did you mean {', '.join(others)} or {last}?" if others else f"did you mean {last}?"


def _written_otherwise(words: list[str], known: Iterable[str]) -> tuple[str, ...]:
    """Return the keys that differ only in their separators or word order."""
    letters, in_order = "".join(words), sorted(words)
    return tuple(
        key
        for key in known
        if "".join(other := _words(key)) == letters or sorted(other) == in_order
    )


def _misspelt(name: str, words: list[str], known: Collection[str]) -> tuple[str, ...]:
    """Return the closest of the keys that differ from `name` only by typos."""
    from difflib import get_close_matches  # 5 ms, for a mistake only

    vocabulary = {word for key in (*known, *TOPIC_KEYS) for word in _words(key)}
    alike = [key for key in known if _is_typo(words, _words(key), vocabulary)]
    return tuple(get_close_matches(name.lower(), alike, n=1, cutoff=0))


def _is_typo(words: list[str], others: list[str], vocabulary: set[str]) -> bool:
    """Return True if each word matches its counterpart or is a plausible typo of it."""
    if len(words) != len(others):
        return False
    wrong = [
        pair for pair in zip(words, others, strict=True) if pair[0] != pair[1] and not _ends(*pair)
    ]
    if any(word in vocabulary for word, _ in wrong):
        return False
    from difflib import SequenceMatcher

    return all(
        SequenceMatcher(None, word, other).ratio() >= _WORD_LIKENESS_MIN for word, other in wrong
    )


def _cut_short(words: list[str]) -> tuple[str, ...]:
    """Return the keys that have one more word, at the start or the end."""
    if len(words) < 2:
        return ()
    found = tuple(
        key
        for key in BROKER_KEYS
        if len(longer := _words(key)) == len(words) + 1
        and (_same(words, longer[:-1]) or _same(words, longer[1:]))
    )
    return found if len(found) <= SUGGESTIONS_MAX else ()


def _same(words: list[str], others: list[str]) -> bool:
    return all(a == b or _ends(a, b) for a, b in zip(words, others, strict=True))


def _ends(word: str, other: str) -> bool:
    """Return True if the words differ by a final s or d, like enable and enabled."""
    return any(word + end == other or other + end == word for end in "sd")


@lru_cache(1000)
def _words(name: str) -> list[str]:
    return [word for word in _SEPARATORS.split(name.lower()) if word]
