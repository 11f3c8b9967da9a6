"""Checks that the options of several services fit each other and the shared options. No I/O."""

import os
import re
from fnmatch import fnmatchcase
from itertools import combinations
from typing import TYPE_CHECKING

from kbroker.common.text import suggestion
from kbroker.harness.control.errors import InvalidArgument

if TYPE_CHECKING:
    from collections.abc import Collection

    from . import Options
    from .services import ServiceOptions


def check_services(options: Options) -> None:
    """Raise InvalidArgument for options that could not work, or would have no effect."""
    # An unset variable in CI would give a check that always holds, and that excuses wrong results.
    if options.invariant is not None and not options.invariant.strip():
        raise InvalidArgument("--invariant is empty. Give it a command, or leave it out.")
    for topic in options.exactly_once:
        if any(fnmatchcase(topic, each) for each in options.ignore):
            raise InvalidArgument(
                f"--exactly-once cannot check {topic}, since --ignore has it too."
            )
    own = {f"[services.{each.name}]: ": each.signal_command for each in options.named_services}
    for where, command in {"--": options.signal_command, **own}.items():
        if command is not None and "{signal}" not in command:
            raise InvalidArgument(
                f"{where}signal-command must contain {{signal}}, as in "
                "'docker kill -s {signal} billing'."
            )
    if not options.named_services:
        return
    _check_shared(options)
    services = options.services
    for service in services:
        _check_links(service, [each.name for each in services])
    for first, second in combinations(services, 2):
        _check_pair(first, second, options.signal_command)


def _check_shared(options: Options) -> None:
    first = options.named_services[0]
    own = {"command": options.command, "results": options.results, "template": options.templates}
    for key in (key for key, value in own.items() if value):
        raise InvalidArgument(
            f"A system has no {key} of its own. Put it into the table of its service, such as "
            f"[services.{first.name}]."
        )
    if options.port:
        raise InvalidArgument(
            "A system cannot use a fixed port, since kbroker tells its services apart by the "
            "listener that each is given. Leave out the port, and pass {bootstrap} to each service."
        )
    scripts = {"feed": options.feed, "setup": options.setup, "invariant": options.invariant}
    for key, text in scripts.items():
        if found := re.search(r"(?<!\$)\{(port|service)\}", text or ""):
            right = f"{{{first.name}.port}}" if found[1] == "port" else first.name
            raise InvalidArgument(
                f"{key} belongs to the whole system, which has no {found[0]}. Name the service, as "
                f"in {right}."
            )


def _check_links(service: ServiceOptions, names: Collection[str]) -> None:
    for name, target in service.links.items():
        start = f"[services.{service.name}]: The link {name}"
        if name in ("job", "service"):
            raise InvalidArgument(f"{start} has the name of a placeholder. Choose another.")
        if target == service.name:
            raise InvalidArgument(f"{start} leads to the service itself. Use {{port}} for that.")
        if isinstance(target, str) and target not in names:
            others = [each for each in names if each != service.name]
            raise InvalidArgument(
                f"{start} leads to {target[:200]!r}, which is neither HOST:PORT nor a service."
                f"{suggestion(target, others)}"
            )
        if name in names and name != target:
            raise InvalidArgument(
                f"{start} has the name of a service, but does not lead to it, so {{{name}.port}} "
                "could mean either. Choose another name."
            )


def _check_pair(first: ServiceOptions, second: ServiceOptions, shared: str | None) -> None:
    both = f"{first.name} and {second.name}"
    command = first.signal_command
    # A service's own command, such as `docker compose kill`, may find it by the directory.
    is_in_one_place = command == shared or first.directory == second.directory
    is_same = command == second.signal_command and is_in_one_place
    if command and is_same and "{service}" not in command:
        raise InvalidArgument(
            f"The signal-command cannot tell {both} apart. Put {{service}} into it, as in "
            "'docker kill -s {signal} {service}', or give each service its own."
        )
    written = {os.path.normpath(each) for each in first.templates}
    for path in (each for each in second.templates if os.path.normpath(each) in written):
        raise InvalidArgument(
            f"The templates of {both} would both be written to {path}. Give each its own, or put "
            "{service} into the file's name."
        )
