"""The keys of a release before the newest, built from the release's data.

The other files here define the keys as the newest release has them. An older release shares each
definition that it has unchanged. The default release never imports this module.
"""

import re
from typing import TYPE_CHECKING, Any

from kbroker.common.releases.release import NEWEST
from kbroker.config.definition.key import LIST, READ_ONLY, STRING, Key, Scope, Strings, Synonym
from kbroker.config.definition.validators import Constraint, ListOf, at_least, between, one_of
from kbroker.config.definition.values import ConfigType, Value, parse
from kbroker.config.files.listener_texts import entries

from . import release_3_9

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.releases.release import ConfiguredResource, KeyFacts, Release
    from kbroker.config.definition.validators import Validator


class CommaSeparated(Key[Strings | None]):
    """A string that the broker splits into a list, leaving out empty entries."""

    __slots__ = ()

    def parse(self, text: str) -> Strings:
        return tuple(entries(text))


def keys_of_release(
    newest: Mapping[str, Key[Value]], release: Release, resource: ConfiguredResource
) -> dict[str, Key[Value]]:
    """Return a release's keys, given those of the newest release."""
    names = release.keys(resource)
    ordered = [*(name for name in newest if name in names), *(n for n in names if n not in newest)]
    return {name: _key(name, newest.get(name), release, resource) for name in ordered}


def _key(
    name: str, newer: Key[Value] | None, release: Release, resource: ConfiguredResource
) -> Key[Value]:
    facts = release.key(resource, name)
    validator = _validator(name, facts.validator, newer, release)
    if newer is not None and validator is newer.validator and facts == NEWEST.key(resource, name):
        return newer
    config_type = ConfigType[facts.type]
    is_split = config_type is STRING and newer is not None and newer.type is LIST
    kind: type[Key[Any]] = CommaSeparated if is_split else Key
    return kind(
        name,
        config_type,
        _default(name, facts, newer),
        validator,
        doc=release_3_9.DOCS.get(name, "") if newer is None else newer.doc,
        scope=READ_ONLY if facts.mode is None else Scope(facts.mode),
        synonyms=_synonyms(name, facts) if newer is None else newer.synonyms,
        internal=facts.internal,
    )


def _default(name: str, facts: KeyFacts, newer: Key[Value] | None) -> Value:
    if facts.default is None:
        return None
    is_list = newer is not None and newer.type is LIST
    return parse(name, LIST if is_list else ConfigType[facts.type], facts.default)


def _synonyms(name: str, facts: KeyFacts) -> tuple[Synonym, ...]:
    return () if facts.synonyms == (name,) else tuple(map(Synonym, facts.synonyms))


def _validator(
    name: str, text: str | None, newer: Key[Value] | None, release: Release
) -> Validator | None:
    """Return the validator that Kafka describes as `text`. Raises ValueError if it is unknown."""
    if text is None:
        return None
    present = None if newer is None else newer.validator
    if isinstance(present, ListOf) and not release.behaviour.tidies_lists:
        return _each_of(text)
    if present is not None and present.text == text:
        return present
    if name in release_3_9.VERSION_KEYS:
        return release_3_9.version_constraint(text, release)
    if name in release_3_9.POOL_KEYS:
        return release_3_9.pool_constraint(text)
    if bounds := re.fullmatch(r"\[(\d+),\.\.\.(?:,(\d+))?\]", text):
        low = int(bounds[1])
        return at_least(low) if bounds[2] is None else between(low, int(bounds[2]))
    raise ValueError(f"{name} of {release} has an unknown validator: {text}")


def _each_of(text: str) -> Constraint:
    """Return a validator for a list that may be empty, and may repeat the entries in `text`."""
    check_entry = one_of(*text.strip("[]").split(", "))

    def check(name: str, value: Value) -> None:
        assert isinstance(value, tuple)
        for entry in value:
            check_entry(name, entry)

    return Constraint(check, text)
