"""Explains a failed baseline run by a placeholder, such as {bootstrap}, that was not replaced."""

import re
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.text import suggestion
from kbroker.drills.run.services.environment import placeholders_left
from kbroker.drills.wording import COMMAND_FAILED

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.drills.options import Options
    from kbroker.drills.options.services import ServiceOptions
    from kbroker.drills.report_types import DrillFinding

_ADDRESS: Final = re.compile(r"(?<!\$)\{([\w-]+)(\.host|\.port)?\}")


class _Left(NamedTuple):
    placeholder: str
    place: str
    cause: str
    fix: str


def with_placeholders_left(options: Options, finding: DrillFinding) -> DrillFinding:
    """Mention an unreplaced placeholder in a finding about a failed or stuck service.

    The first one found, such as {bootstrap}, is given as the cause. The finding also keeps its own
    suggested fix, since the user may have meant the braces as text.
    """
    if finding.rule not in (COMMAND_FAILED, "stuck"):
        return finding
    # The service that fails comes first, but another's placeholder may be what it waits for.
    services = sorted(options.services, key=lambda each: each.name != finding.service)
    left_in = _in_system if options.named_services else _in_single
    found = (left for each in services for left in left_in(options, each))
    if (left := next(found, None)) is None:
        return finding
    return replace(
        finding,
        message=f"{left.placeholder} in {left.place} was left as text. {finding.message}",
        cause=left.cause,
        fix=f"{left.fix} If {left.placeholder} is meant as text, {finding.fix}",
    )


def _in_single(options: Options, service: ServiceOptions) -> Iterator[_Left]:
    """Yield each unreplaced placeholder, such as {bootstrap}, in a single service's commands.

    Placeholders are replaced only with --env, --link, --feed or --template.
    """
    texts = {
        "the command": " ".join(service.command),
        "--setup": options.setup or "",
        "--results": service.results or "",
    }
    cause = "Placeholders are replaced only with --env, --link, --feed or --template."
    for place, text in texts.items():
        for each in placeholders_left(options, text):
            yield _Left(each, place, cause, "add any --env, such as 'JOB={job}'.")


def _in_system(options: Options, service: ServiceOptions) -> Iterator[_Left]:
    """Yield the address placeholders in a service's settings that are not defined for it."""
    names = [each.name for each in options.named_services]
    ports = [f"{{{each}.port}}" for each in (*names, *service.links)]
    texts = {
        "the command": " ".join(service.command),
        **{f"the variable {name}": text for name, text in service.env.items()},
        **{f"the template {path}.in": each.text for path, each in service.templates.items()},
        "the setup": service.setup or "",
        "the results": service.results or "",
    }
    for place, text in texts.items():
        for found in _ADDRESS.finditer(text):
            whole, name, part = found[0], found[1], found[2]
            if name in ("bootstrap", *service.links) or whole in ports:
                continue
            if name in names:
                fix = f"write localhost:{{{name}.port}}, or give {service.name} a link to {name}."
            elif name in options.link_names:
                fix = f"give {service.name} the link {name} too."
            elif part:
                fix = f"check the name.{suggestion(whole, ports)}"
            else:
                continue
            cause = f"{service.name} has no link named {name}."
            yield _Left(whole, f"{place} of {service.name}", cause, fix)
