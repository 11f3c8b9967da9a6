"""Passes ports and server addresses to a service, in environment variables and {placeholders}."""

import os
import re
import shlex
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple
from urllib.parse import urlsplit

from kbroker.common.inputs import address_text
from kbroker.drills.options.services import UNNAMED, ServiceOptions
from kbroker.drills.options.values import OWN_PLACEHOLDERS
from kbroker.local.cluster.layout import HOST
from kbroker.local.environment import BOOTSTRAP_VARIABLE
from kbroker.services.registry import REGISTRY_URL_VARIABLE

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.drills.options import Options
    from kbroker.drills.options.services import LinkTarget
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
    """Return placeholders such as {port} that stay in `text` since substitution is turned off."""
    names = () if options.has_placeholders else (*OWN_PLACEHOLDERS, "job")
    return [each[0] for each in _PLACEHOLDER.finditer(text) if each[1].partition(".")[0] in names]


class Launch(NamedTuple):
    command: Sequence[str]
    environment: Mapping[str, str]
    files: Sequence[tuple[str, FileTemplate]] = ()  # to write first, with their paths
    directory: str | None = None


def shared_by(options: Options) -> ServiceOptions:
    """Return the options for the scripts that all services share, such as --setup.

    The options name each server that the services call through a TCP relay, unless two services use
    one name for different addresses.
    """
    links = [link for each in options.services for link in each.links.items()]
    clear = {name: to for name, to in links if all(b == to for a, b in links if a == name)}
    return ServiceOptions(directory=options.directory, links=clear)


class ServiceEnvironment:
    def __init__(
        self,
        options: Options,
        environment: Mapping[str, str],
        relays: Mapping[str, tuple[str, int]],
        ports: Mapping[int, int],
        job: int = 1,
        service: ServiceOptions | None = None,
        others: Mapping[str, int] | None = None,
        outside: Mapping[str, str] | None = None,
    ) -> None:
        """Take the base `environment`, each TCP relay's address, and each instance's port.

        With several services, `others` has each service's port, and `outside` has the environment
        variables for the user's scripts.
        """
        self.service = service or options.services[0]
        self._others = others or {}
        # Neither an only service nor the scripts that all services share have a {service}.
        self._own_name = {} if self.service.name == UNNAMED else {"service": self.service.name}
        self._outside = outside if self._own_name else None
        self._options = options
        self._environment = environment
        self._relays = relays
        self._ports = ports
        self._job = str(job)
        self._hides_nodes = False  # the service gets the address of only the first

    @property
    def has_list(self) -> bool:
        return "," in self._environment[BOOTSTRAP_VARIABLE]

    @property
    def has_one_address(self) -> bool:
        return self._hides_nodes or any("{bootstrap.port}" in each for each in self._settings)

    @property
    def _settings(self) -> list[str]:
        service = self.service
        return [
            *service.command,
            *service.env.values(),
            *(e.text for e in service.templates.values()),
        ]

    def give_one_address(self) -> None:
        """Shorten the bootstrap list to its first server, in all variables, for later launches."""
        self._hides_nodes |= self.has_list
        servers = self._environment[BOOTSTRAP_VARIABLE]
        first, variables = servers.partition(",")[0], self._environment.items()
        self._environment = {name: first if text == servers else text for name, text in variables}

    @property
    def signal_command(self) -> str | None:
        command = self.service.signal_command
        return command and self._in_directory(self._with_job(command))

    @property
    def neighbours(self) -> set[str]:
        """The names of the other services whose ports appear in this service's settings."""
        service = self.service
        named = {name for each in self._settings for name in placeholders_in(each)}
        reached = named.difference(service.links).union(service.callees.values())
        return reached & self._others.keys() - {service.name}

    def port_of(self, number: int) -> int:
        return self._ports[number]

    @property
    def broker_ports(self) -> set[int]:
        servers = self._environment[BOOTSTRAP_VARIABLE].split(",")
        return {int(each.rpartition(":")[2]) for each in servers}

    @property
    def other_ports(self) -> set[int]:
        """The ports of the service's instances, its TCP relays and the schema registry."""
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
        service, fill = self.service, partial(self._fill, number=number, links=self._relays)
        own = {name: fill(text) for name, text in service.env.items()}
        files = [
            (self._with_job(path), replace(each, text=fill(each.text)))
            for path, each in service.templates.items()
        ]
        environment = {**self._environment, **self._variables(number), **links, **own}
        directory = service.directory and self._with_job(service.directory)
        return Launch([*map(fill, service.command)], environment, files, directory)

    def for_scripts(self, number: int) -> dict[str, str]:
        """Return the environment of the user's shell commands, whose calls must get no faults."""
        return {**(self._outside or self._environment), **self._variables(number)}

    def fill(self, script: str, number: int) -> str:
        """Fill the placeholders of a user's shell command, with the servers' real addresses."""
        links = {name: self._address_of(each) for name, each in self.service.links.items()}
        return self._in_directory(self._fill(script, number, links, self._outside))

    def _address_of(self, target: LinkTarget) -> tuple[str, int]:
        return (HOST, self._others[target]) if isinstance(target, str) else target

    def _variables(self, number: int) -> dict[str, str]:
        found = {INSTANCE_VARIABLE: str(number), JOB_VARIABLE: self._job}
        return found | ({PORT_VARIABLE: str(self._ports[number])} if self._ports else {})

    def _in_directory(self, script: str) -> str:
        if (directory := self.service.directory) is None:
            return script
        return f"cd {shlex.quote(os.path.abspath(self._with_job(directory)))} || exit\n{script}"

    def _with_job(self, text: str) -> str:
        values = {"job": self._job} | self._own_name
        return _PLACEHOLDER.sub(lambda found: values.get(found[1], found[0]), text)

    def _fill(
        self,
        text: str,
        number: int,
        links: Mapping[str, tuple[str, int]],
        environment: Mapping[str, str] | None = None,
    ) -> str:
        """Replace the placeholders. Other braces stay, since JSON and scripts have their own."""
        if not self._options.has_placeholders:
            return text
        bootstrap = (environment or self._environment)[BOOTSTRAP_VARIABLE]
        first_host, _, first_port = bootstrap.partition(",")[0].rpartition(":")
        values = {
            "bootstrap": bootstrap,
            "bootstrap.host": first_host.strip("[]"),
            "bootstrap.port": first_port,
            "instance": str(number),
            "job": self._job,
        }
        values |= {f"{name}.port": str(port) for name, port in self._others.items()}
        if self._ports:
            values["port"] = str(self._ports[number])
        values |= self._own_name
        if REGISTRY_URL_VARIABLE in self._environment:
            values["registry"] = self._environment[REGISTRY_URL_VARIABLE]
        for name, (host, port) in links.items():
            values |= {name: address_text(host, port), f"{name}.host": host}
            values[f"{name}.port"] = str(port)
        return _PLACEHOLDER.sub(lambda found: values.get(found[1], found[0]), text)
