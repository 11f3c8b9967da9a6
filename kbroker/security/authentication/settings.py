"""Looks up the security keys of one listener or client, and reads the files that they name."""

import os
import stat
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from kbroker.common.extras import needs_extra, why_missing
from kbroker.common.releases.release import DEFAULT
from kbroker.config import ConfigError
from kbroker.config.broker_values import is_broker_key

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.releases.behaviour import Behaviour
    from kbroker.config import BrokerConfig
    from kbroker.config.definition.key import Key
    from kbroker.config.definition.values import Value

FILE_BYTES_MAX: Final = 4 << 20
_PYOPENSSL_MIN: Final = (26, 5)  # as in pyproject.toml


class SecuritySettings:
    """A view of configuration texts in which a key with a prefix overrides the plain key."""

    def __init__(
        self,
        texts: Mapping[str, str],
        prefixes: tuple[str, ...] = ("",),
        behaviour: Behaviour = DEFAULT.behaviour,
        names_read: set[str] | None = None,
    ) -> None:
        """`prefixes` are tried in their order. `behaviour` is that of the broker's release.

        Each name whose value is read is added to `names_read`. A broker's start warns of the other
        keys of listeners, so read a key then, and not only when it is needed.
        """
        self._names_read = set() if names_read is None else names_read
        self.behaviour = behaviour
        self._texts = texts
        self._prefixes = prefixes

    @classmethod
    def of_listener(cls, config: BrokerConfig, listener: str) -> SecuritySettings:
        """Return the current settings of a listener. Later dynamic changes do not affect them."""
        texts = {
            name: config.text(name) or "" for name in config.set_names if _counts(config, name)
        }
        prefixes = f"listener.name.{listener.lower()}.", ""
        return cls(texts, prefixes, config.release.behaviour, config.names_read)

    def of_mechanism(self, mechanism: str) -> SecuritySettings:
        """Return the settings of one SASL mechanism of this listener."""
        prefix = f"{self._prefixes[0]}{mechanism.lower()}."
        return SecuritySettings(
            self._texts, (prefix, *self._prefixes), self.behaviour, self._names_read
        )

    def only_prefixed(self) -> SecuritySettings:
        """Return a view that sees only the keys with the longest prefix."""
        return SecuritySettings(self._texts, self._prefixes[:1], self.behaviour, self._names_read)

    def __getitem__[T: Value](self, key: Key[T]) -> T:
        """Return the key's value. Raises ConfigError if its text is invalid."""
        self._names_read.add(name := self.name(key))
        text = self._texts.get(name)
        return key.default if text is None else key.parse(text)

    def name(self, key: Key[Any]) -> str:
        """Return the name under which the key is set, or its shortest name if it is not set."""
        names = [prefix + key.name for prefix in self._prefixes]
        return next((name for name in names if name in self._texts), names[-1])

    def error(self, key: Key[Any], reason: object) -> ConfigError:
        """Return an error that names the key, but not its value, which may be a secret."""
        return ConfigError(f"Invalid configuration {self.name(key)}: {reason}.")

    def read(self, key: Key[str | None]) -> bytes:
        """Read the file that the key names. Raises ConfigError if that fails."""
        path = self[key] or ""
        try:
            return read_file(path)
        except (OSError, ValueError) as error:
            reason = getattr(error, "strerror", None) or error
            raise self.error(key, f"cannot read {path}: {reason}") from error

    def class_name(self, key: Key[Any], *known: str) -> str | None:
        """Return the Java class that the key names. No class is ever loaded.

        Raises ConfigError unless it is the key's default or one of `known`.
        """
        name: str | None = self[key] or key.default
        if name and self.behaviour.has_secured_oauth_package:
            moved = name.replace(".oauthbearer.secured.", ".oauthbearer.")
            name = moved if moved in known else name
        if name != key.default and name not in known:
            hint = f". It knows {', '.join(known)}" if known else ""
            raise self.error(key, f"kbroker cannot run the Java class {name}{hint}")
        return name


def read_file(path: str) -> bytes:
    """Read a regular file of at most FILE_BYTES_MAX. Raises OSError for any other."""
    if not stat.S_ISREG(os.stat(path).st_mode):  # opening a pipe would block the broker
        raise OSError("it is not a regular file")
    with open(path, "rb") as file:
        content = file.read(FILE_BYTES_MAX + 1)
    if len(content) > FILE_BYTES_MAX:
        raise OSError(f"it is larger than {FILE_BYTES_MAX} bytes")
    return content


def require_extra(feature: str, *modules: str) -> None:
    """Raise ConfigError with the install command unless the modules are installed."""
    if (sentence := why_missing(feature, "security", *modules)) is not None:
        raise ConfigError(sentence)
    if "OpenSSL" in modules:  # another package may have brought an old one, which fails on import
        from importlib.metadata import PackageNotFoundError, version

        with suppress(PackageNotFoundError):  # a bundled application may have no metadata
            if tuple(map(int, version("pyOpenSSL").split(".")[:2])) < _PYOPENSSL_MIN:
                raise ConfigError(needs_extra(feature, "security"))


def _counts(config: BrokerConfig, name: str) -> bool:
    """Return False for a key of a later release, unless it waives a check that is always made."""
    is_later = config.find_key(name) is None and is_broker_key(name)
    return not is_later or "sasl.oauthbearer.allow.unverified." in name
