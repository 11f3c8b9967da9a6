"""Kafka's own configuration classes in a long-lived Java process (java/Configs.java)."""

import json
from typing import TYPE_CHECKING, cast

from kbroker.compat.line_process import LineProcess

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path


class KafkaConfigs(LineProcess):
    """Queries Kafka's configuration classes. Use it as a context manager."""

    def value(self, resource: str, key: str, text: str) -> str | None:
        """Return Kafka's error message for a single value, or None if it is valid."""
        return cast("str | None", self._ask("value", resource, key, text))

    def start(self, settings: Mapping[str, str]) -> str | None:
        """Return Kafka's startup error for these settings, or None if they are valid."""
        return cast("str | None", self._ask("start", dict(settings)))

    def originals(self, settings: Mapping[str, str]) -> dict[str, str]:
        """Return the settings after Kafka has resolved their config provider variables."""
        return cast("dict[str, str]", self._ask("originals", dict(settings)))

    def load(self, path: Path) -> dict[str, str]:
        """Parse a properties file as Kafka does at startup."""
        return cast("dict[str, str]", self._ask("load", str(path)))

    def _ask(self, *question: object) -> object:
        answer = self.ask_line(json.dumps(question))
        assert answer, "the Java program has ended"
        return json.loads(answer)
