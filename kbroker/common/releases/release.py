"""One release of Apache Kafka: which APIs, levels and keys it has.

A release is data (`v4_4.py` and its like), imported when it is first asked for. Only the newest
has whole tables; each other imports the next one and lists its differences.
"""

from functools import cached_property
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple

from kbroker.wire.limits import Limits

from .behaviour import BEHAVIOUR, Behaviour

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

type ConfiguredResource = Literal["BROKER", "TOPIC", "GROUP", "CLIENT_METRICS"]

# From the oldest to the newest. An older release may have keys and versions that the newest lacks.
NAMES: Final = ("3.9", "4.3", "4.4")
CHOICES: Final = f"{', '.join(NAMES[:-1])} or {NAMES[-1]}"  # for help texts


class UnknownRelease(ValueError):
    """A release that kbroker does not know; the text lists those that it knows."""


class KeyFacts(NamedTuple):
    """A configuration key, as the text of Kafka's ConfigDef and its neighbours."""

    type: str
    default: str | None  # None: there is none, or it is null
    validator: str | None
    mode: str | None  # of a broker's key: read-only, per-broker or cluster-wide
    internal: bool
    synonyms: tuple[str, ...]


class Release:
    """A Kafka release. Users write `name` (4.4), and the data comes from `version` (4.4.0)."""

    def __init__(self, name: str) -> None:
        self.name = name

    def __repr__(self) -> str:
        return f"Release({self.name})"

    @cached_property
    def _facts(self) -> Any:
        return import_module(f".v{self.name.replace('.', '_')}", __package__)

    @property
    def behaviour(self) -> Behaviour:
        """The behaviour that no class of Kafka states as data."""
        return BEHAVIOUR[self.name]

    @property
    def version(self) -> str:
        return str(self._facts.VERSION)

    def api_versions(
        self, key: int, listener: Literal["BROKER", "CONTROLLER"] = "BROKER"
    ) -> tuple[int, int] | None:
        """Return the API's oldest and latest stable versions, or None if the listener lacks it."""
        oldest, latest, _, listeners = self._facts.APIS.get(key, (0, 0, 0, ()))
        return (oldest, latest) if listener in listeners else None

    def has_api(self, key: int, version: int | None = None) -> bool:
        """Return True if a broker's listener serves the API, and `version` if it is given."""
        versions = self.api_versions(key)
        return versions is not None and (version is None or versions[0] <= version <= versions[1])

    def record_versions(self, name: str) -> tuple[int, int] | None:
        """Return the lowest and highest version of a stored record, or None if it is unknown."""
        found: tuple[int, int] | None = self._facts.RECORDS.get(name)
        return found

    @property
    def limits(self) -> Limits:
        """The limits for decoding a request."""
        return Limits(self._facts.ELEMENTS_MAX, self._facts.TAGGED_FIELDS_MAX)

    @cached_property
    def metadata_level_names(self) -> Mapping[int, str]:
        """The levels of metadata.version that the release can run at, with their names."""
        return {
            level: name
            for level, (name, _) in self._facts.METADATA_VERSIONS.items()
            if level <= self._facts.METADATA_VERSION_LATEST
        }

    @cached_property
    def metadata_changes(self) -> frozenset[int]:
        """The levels of metadata.version that brought metadata which an earlier one lacks."""
        levels = self._facts.METADATA_VERSIONS.items()
        return frozenset(level for level, (_, changes) in levels if changes)

    @cached_property
    def features(self) -> Mapping[str, int]:
        """The other features, and the highest level of each in production."""
        return {name: latest for name, (latest, _, _) in self._facts.FEATURES.items()}

    def dependencies(self, feature: str, level: int) -> Mapping[str, int]:
        """Return the levels of other features that this level of `feature` requires."""
        _, needs, _ = self._facts.FEATURES[feature]
        found: Mapping[str, int] = needs.get(level, {})
        return found

    def default_levels(self, metadata_level: int) -> dict[str, int]:
        """Return a new cluster's feature levels at this metadata.version, oldest feature first."""
        features = sorted(self._facts.FEATURES.items(), key=lambda each: min(each[1][2]))
        return {
            name: max((at for since, at in rises.items() if since <= metadata_level), default=0)
            for name, (_, _, rises) in features
        }

    @property
    def errors(self) -> Sequence[tuple[int, str, bool, str]]:
        """Each error code with its name, whether a client may try again, and its text."""
        return [(code, *rest) for code, rest in self._facts.ERRORS.items()]

    def has_error(self, code: int) -> bool:
        """Return True if the release knows the error code."""
        return code in self._facts.ERRORS

    def keys(self, resource: ConfiguredResource) -> Collection[str]:
        """Return the names of a resource type's configuration keys."""
        found: Collection[str] = getattr(self._facts, f"{resource}_KEYS").keys()
        return found

    def has_key(self, resource: ConfiguredResource, name: str) -> bool:
        """Return True if the release has the configuration key."""
        return name in self.keys(resource)

    def key(self, resource: ConfiguredResource, name: str) -> KeyFacts:
        """Return the definition of a configuration key. Raises KeyError if it is unknown."""
        return KeyFacts(*getattr(self._facts, f"{resource}_KEYS")[name])


RELEASES: Final[Mapping[str, Release]] = {name: Release(name) for name in NAMES}
NEWEST: Final = RELEASES[NAMES[-1]]
# The release that a broker emulates by default.
DEFAULT: Final = RELEASES["4.4"]


def find_release(text: str) -> Release:
    """Look up a release by `4.4` or `4.4.0`. Raises UnknownRelease if it is unknown."""
    name = ".".join(text.split(".")[:2])
    found = RELEASES.get(name)
    if found is None or any(not part.isdecimal() for part in text.split(".")):
        raise UnknownRelease(
            "kbroker does not know this release of Apache Kafka; it knows "
            f"{', '.join(NAMES[:-1])} and {NAMES[-1]}"
        )
    return found
