"""Tells an instance its port and the addresses of its links, in variables and in placeholders."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.inputs import address_text
from kbroker.local.environment import BOOTSTRAP_VARIABLE
from kbroker.services.registry import REGISTRY_URL_VARIABLE

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.testing.drills.options import Options
    from kbroker.testing.drills.templates import FileTemplate

INSTANCE_VARIABLE: Final = "KBROKER_DRILL_INSTANCE"
PORT_VARIABLE: Final = "KBROKER_DRILL_PORT"
LINK_VARIABLE: Final = "KBROKER_LINK_"
OWN_PLACEHOLDERS: Final = ("bootstrap", "instance", "port", "registry")
_PLACEHOLDER: Final = re.compile(r"(?<!\$)\{([\w.-]+)\}")  # ${port} is the shell's


class Launch(NamedTuple):
    command: Sequence[str]
    environment: Mapping[str, str]
    files: Sequence[tuple[str, FileTemplate]] = ()  # to write first, with their paths


class Surroundings:
    def __init__(
        self,
        options: Options,
        environment: Mapping[str, str],
        relays: Mapping[str, tuple[str, int]],
        ports: Mapping[int, int],
    ) -> None:
        """Describe the stage's `environment`, the `relays` by name, and the instances' `ports`."""
        self._options = options
        self._environment = environment
        self._relays = relays
        self._ports = ports

    def launch(self, number: int) -> Launch:
        links = {
            LINK_VARIABLE + name.upper(): address_text(*address)
            for name, address in self._relays.items()
        }
        own = {
            name: self._fill(text, number, self._relays) for name, text in self._options.env.items()
        }
        command = [self._fill(each, number, self._relays) for each in self._options.command]
        files = [
            (path, replace(each, text=self._fill(each.text, number, self._relays)))
            for path, each in self._options.templates.items()
        ]
        return Launch(command, self.for_scripts(number) | links | own, files)

    def for_scripts(self, number: int) -> dict[str, str]:
        """Return the environment of the user's shell commands, whose calls must not be troubled."""
        own = {INSTANCE_VARIABLE: str(number), PORT_VARIABLE: str(self._ports[number])}
        return {**self._environment, **own}

    def fill(self, script: str, number: int) -> str:
        """Replace the placeholders of a user's shell command, which reaches servers directly."""
        return self._fill(script, number, self._options.links)

    def _fill(self, text: str, number: int, links: Mapping[str, tuple[str, int]]) -> str:
        """Replace the placeholders. Other braces stay, since JSON and scripts have their own."""
        if not self._options.has_placeholders:
            return text
        bootstrap = self._environment[BOOTSTRAP_VARIABLE]
        first_host, _, first_port = bootstrap.partition(",")[0].rpartition(":")
        values = {
            "bootstrap": bootstrap,
            "bootstrap.host": first_host.strip("[]"),
            "bootstrap.port": first_port,
            "instance": str(number),
            "port": str(self._ports[number]),
        }
        if REGISTRY_URL_VARIABLE in self._environment:
            values["registry"] = self._environment[REGISTRY_URL_VARIABLE]
        for name, (host, port) in links.items():
            values |= {name: address_text(host, port), f"{name}.host": host}
            values[f"{name}.port"] = str(port)
        return _PLACEHOLDER.sub(lambda found: values.get(found[1], found[0]), text)
