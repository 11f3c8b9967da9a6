"""Tells an instance its port and the addresses of its links, in variables and in placeholders."""

from __future__ import annotations

import os
import re
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple
from urllib.parse import urlsplit

from kbroker.common.inputs import address_text
from kbroker.drills.options.values import OWN_PLACEHOLDERS
from kbroker.local.environment import BOOTSTRAP_VARIABLE
from kbroker.services.registry import REGISTRY_URL_VARIABLE

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.drills.options import Options
    from kbroker.drills.options.templates import FileTemplate

INSTANCE_VARIABLE: Final = "KBROKER_DRILL_INSTANCE"
PORT_VARIABLE: Final = "KBROKER_DRILL_PORT"
JOB_VARIABLE: Final = "KBROKER_DRILL_JOB"
LINK_VARIABLE: Final = "KBROKER_LINK_"
_PLACEHOLDER: Final = re.compile(r"(?<!\$)\{([\w.-]+)\}")  # ${port} is the shell's


def placeholders_in(text: str) -> set[str]:
    """Return the names of a text's placeholders, with "db" for {db.host}."""
    return {each.partition(".")[0] for each in _PLACEHOLDER.findall(text)}


def placeholders_left(options: Options, text: str) -> list[str]:
    """Return kbroker's own placeholders in a text that these options leave as they are."""
    names = () if options.has_placeholders else (*OWN_PLACEHOLDERS, "job")
    return [each[0] for each in _PLACEHOLDER.finditer(text) if each[1].partition(".")[0] in names]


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
        job: int = 1,
    ) -> None:
        """Take the sandbox's `environment`, the `relays` by name, and each instance's port."""
        self._options = options
        self._environment = environment
        self._relays = relays
        self._ports = ports
        self._job = str(job)
        self.hides_nodes = False  # the service gets the address of only the first

    @property
    def has_list(self) -> bool:
        return "," in self._environment[BOOTSTRAP_VARIABLE]

    def give_one_address(self) -> None:
        """Give later starts only the first bootstrap server, in each variable that has them all."""
        self.hides_nodes |= self.has_list
        servers = self._environment[BOOTSTRAP_VARIABLE]
        first, variables = servers.partition(",")[0], self._environment.items()
        self._environment = {name: first if text == servers else text for name, text in variables}

    @property
    def signal_command(self) -> str | None:
        command = self._options.signal_command
        return command and self._with_job(command)

    @property
    def broker_ports(self) -> set[int]:
        servers = self._environment[BOOTSTRAP_VARIABLE].split(",")
        return {int(each.rpartition(":")[2]) for each in servers}

    @property
    def other_ports(self) -> set[int]:
        """The ports of the instances, the relays and the registry."""
        url = self._environment.get(REGISTRY_URL_VARIABLE)
        # A registry that is only inherited from our own environment is shared by all jobs.
        registry = urlsplit(url).port if url and url != os.getenv(REGISTRY_URL_VARIABLE) else None
        relays = (port for _, port in self._relays.values())
        return {*self._ports.values(), *relays, *([registry] if registry else [])}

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
            (self._with_job(path), replace(each, text=self._fill(each.text, number, self._relays)))
            for path, each in self._options.templates.items()
        ]
        return Launch(command, self.for_scripts(number) | links | own, files)

    def for_scripts(self, number: int) -> dict[str, str]:
        """Return the environment of the user's shell commands, whose calls must not be troubled."""
        own = {INSTANCE_VARIABLE: str(number), PORT_VARIABLE: str(self._ports[number])}
        return {**self._environment, **own, JOB_VARIABLE: self._job}

    def fill(self, script: str, number: int) -> str:
        """Replace the placeholders of a user's shell command, which reaches servers directly."""
        return self._fill(script, number, self._options.links)

    def _with_job(self, text: str) -> str:
        return _PLACEHOLDER.sub(lambda found: self._job if found[1] == "job" else found[0], text)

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
            "job": self._job,
            "port": str(self._ports[number]),
        }
        if REGISTRY_URL_VARIABLE in self._environment:
            values["registry"] = self._environment[REGISTRY_URL_VARIABLE]
        for name, (host, port) in links.items():
            values |= {name: address_text(host, port), f"{name}.host": host}
            values[f"{name}.port"] = str(port)
        return _PLACEHOLDER.sub(lambda found: values.get(found[1], found[0]), text)
