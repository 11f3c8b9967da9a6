"""The configuration of a client metrics subscription and its rules.

Source: KIP-714, ClientMetricsConfigs.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from kbroker.config.keys.client_metrics import ClientMetricsKeys
from kbroker.patterns import Pattern, PatternError

from .errors import ConfigError
from .key import Key, T, keys_of

if TYPE_CHECKING:
    from collections.abc import Mapping

INTERVAL_MS_MIN = 100
INTERVAL_MS_MAX = 3_600_000
_MATCH_PARAMETERS = (
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
)
_POSIX_CLASSES = (
    *("Alnum", "Alpha", "ASCII", "Blank", "Cntrl", "Digit", "Graph"),
    *("Lower", "Print", "Punct", "Space", "Upper", "XDigit"),
)
# A quotation, a named class, an escape, the opening of a character class, or one character.
_JAVA_TOKEN = r"(?s)\\Q.*?(?:\\E|\Z)|\\[pP]\{\w+\}|\\u[0-9a-fA-F]{4}|\\.|\[\^?\]?|."


class ClientMetricsConfig(ClientMetricsKeys):
    """The typed values of one subscription."""

    def __init__(self, values: Mapping[str, str]) -> None:
        self.overrides = values

    def resolve(self, key: Key[T]) -> T:
        text = self.overrides.get(key.name)
        return key.default if text is None else key.parse(text)


CLIENT_METRICS_KEYS = keys_of(ClientMetricsConfig)


def match_patterns(config: ClientMetricsConfig) -> dict[str, Pattern]:
    """Return the patterns that a client must match, by parameter.

    Raises ConfigError unless every entry is PARAMETER=EXPRESSION and RE2 supports the expression.
    """
    found: dict[str, Pattern] = {}
    for pattern in config.match:
        parameter, _, expression = pattern.partition("=")
        is_known = parameter.strip() in _MATCH_PARAMETERS
        if not is_known or not expression or "=" in expression or "(?P<" in expression:
            raise ConfigError(f"Illegal client matching pattern: {pattern}")
        try:
            found[parameter.strip()] = Pattern(_as_re2(expression.strip()))
        except PatternError as error:
            is_java_only = re.search(r"\(\?(<?!|>)|\\[1-9k]", expression)
            why = (
                " (RE2 has no lookaround, atomic groups or backreferences)" if is_java_only else ""
            )
            raise ConfigError(f"Illegal client matching pattern: {pattern}{why}") from error
    return found


def _as_re2(expression: str) -> str:
    """Translate from java.util.regex, which Apache Kafka uses here, to RE2's syntax.

    Possessive quantifiers become greedy ones, because RE2 has no backtracking to prevent.
    """
    translated = []
    is_in_class = follows_quantifier = False
    for token in re.findall(_JAVA_TOKEN, expression):
        if token.startswith(("\\p{", "\\P{")) and token[3:-1] in _POSIX_CLASSES:
            posix = f"[:{'^' if token[1] == 'P' else ''}{token[3:-1].lower()}:]"
            translated.append(posix if is_in_class else f"[{posix}]")
        elif token.startswith(("\\p{Is", "\\P{Is")):
            translated.append(token.replace("Is", "", 1))
        elif token.startswith("\\u"):
            translated.append(f"\\x{{{token[2:]}}}")
        elif not (token == "+" and follows_quantifier):
            translated.append(token)
        is_in_class = token != "]" if is_in_class else token.startswith("[")
        follows_quantifier = not is_in_class and token in ("*", "+", "?", "}")
    return "".join(translated)
