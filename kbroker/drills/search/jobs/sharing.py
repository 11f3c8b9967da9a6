"""Finds the ports, files and databases that parallel jobs would share. It does no I/O.

It looks at the options and at what the service used in the baseline run. Anything that is not known
to be separate counts as shared. A name with {job} in it is separate.
"""

import os
import re
from typing import TYPE_CHECKING, Final

from kbroker.drills.run.services.environment import (
    JOB_VARIABLE,
    LINK_VARIABLE,
    PORT_VARIABLE,
    placeholders_in,
)

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kbroker.drills.options import Options
    from kbroker.drills.options.services import ServiceOptions
    from kbroker.drills.run.services.resource_usage import Usage

_JOB: Final = rf"(?:(?<!\$)\{{job\}}|\$\{{?{JOB_VARIABLE}\}}?)"
_NAME_WITH_JOB: Final = re.compile(rf"(?<![\w./-])[\w./-]*{_JOB}[\w.-]*")


def remedies(options: Options, usage: Usage) -> list[str]:
    """Return the changes that the user must make so that parallel jobs share no resources.

    Each is an instruction, such as "put {job} into the path of out.db".
    """
    found = [*_of_whole(options)]
    for service in options.services:
        found += [*_of_service(options, service), *_of_links(options, service)]
    found += _of_usage(options, usage)
    texts = (*_scripts(options, options.services[0]), *options.command)
    if found and not options.has_placeholders and any("{job}" in each for each in texts):
        found.append("add --env 'JOB={job}', without which {job} is not replaced")
    return found


def _of_whole(options: Options) -> Iterator[str]:
    for each in options.fixed_ports:
        yield f"replace the fixed port of {each} with 0, which picks a free one"
    # Only a single service has its --results here.
    scripts = {
        "--setup": options.setup,
        "--results": options.results,
        "--invariant": options.invariant,
    }
    yield from _of_scripts(options, scripts)
    if any(scripts.values()) and not any(_may_know_job(options, e) for e in options.services):
        who = "each service" if options.named_services else "the service"
        yield f"tell {who} its {{job}}, in its command or with --env"
    if (feed := options.feed) and not _has_job(options, feed):
        names = [each.name for each in options.named_services]
        if not ({"port", "bootstrap", *names} & placeholders_in(feed) or PORT_VARIABLE in feed):
            port = f"a port such as {{{names[0]}.port}}" if names else "{port}"
            yield f"put {port} or {{job}} into --feed"


def _of_service(options: Options, service: ServiceOptions) -> Iterator[str]:
    name, is_system = service.name, bool(options.named_services)
    if is_system:
        scripts = {f"the setup of {name}": service.setup, f"the results of {name}": service.results}
        yield from _of_scripts(options, scripts)
        if any(scripts.values()) and not _may_know_job(options, service):
            yield f"tell {name} its {{job}}, in its command or its env"
    for path in service.templates:
        if not _has_job(options, path):
            template = f"the template {path}.in of {name}" if is_system else f"--template {path}.in"
            yield f"put {{job}} into the file name of {template}"


def _of_scripts(options: Options, scripts: Mapping[str, str | None]) -> Iterator[str]:
    if shared := [name for name, text in scripts.items() if text and not _has_job(options, text)]:
        yield f"give each job its own database or files, with {{job}} in {' and '.join(shared)}"


def _of_links(options: Options, service: ServiceOptions) -> Iterator[str]:
    def has_both(text: str, link: str) -> bool:
        has_link = link in placeholders_in(text) or LINK_VARIABLE + link.upper() in text
        return has_link and _has_job(options, text)

    is_told = _tells_service(options, service)
    # The service may get the server and the database in two settings. Then a script tells.
    texts = [*_settings(service), *(_scripts(options, service) if is_told else ())]
    for link in _servers(service):
        if not any(has_both(each, link) for each in texts):
            whose = f"the address of {service.name}" if options.named_services else "the address"
            advice = f"put {{job}} into {whose} for {link}, as in {{{link}}}/shop_{{job}}"
            if is_told:
                advice += f" (or pass --jobs, if another setting gives each job its own {link})"
            if options.named_services and service.links[link] == options.links.get(link):
                advice += f", or give {link} only to the services that use it"
            yield advice


def _of_usage(options: Options, usage: Usage) -> Iterator[str]:
    who = "each service" if options.named_services else "the service"
    if not usage.is_seen or any(each.signal_command for each in options.services):
        unseen = [each.name for each in options.services if each.signal_command]
        whose = unseen[0] if unseen and options.named_services else who
        yield f"pass --jobs, since kbroker cannot see which ports and files {whose} uses"
        return
    names = _names_of_first_job(options)
    for port in sorted(usage.ports):
        if str(port) not in names:
            yield f"let {who} listen on {{port}}, and not on {port}"
    for server in sorted(usage.servers):
        yield f"add a --link with {{job}} for the server at {server}"
    own = [re.compile(rf"/{re.escape(each.lstrip('/'))}(?![0-9])") for each in names]
    written = {os.path.abspath(each) for service in options.services for each in service.templates}
    if files := sorted(e for e in usage.files - written if not any(n.search(e) for n in own)):
        more = f" and {len(files) - 1} more files" if files[1:] else ""
        first = files[0].removeprefix(os.path.join(os.getcwd(), ""))
        yield f"put {{job}} into the path of {first}{more}"
    if not usage.has_all_files:
        yield "pass --jobs, since the working directory has too many files to watch"


def _names_of_first_job(options: Options) -> set[str]:
    """Return the configured paths and ports that have a {job} placeholder, with 1 filled in.

    The baseline run has used these names, since it runs as parallel job number 1.
    """
    texts = (
        text.replace("{service}", each.name) if options.named_services else text
        for each in options.services
        for text in (*_settings(each), *_scripts(options, each), *each.templates)
    )
    filled = (e.replace("{instance}", "1") for e in texts if _has_job(options, e))
    found = (re.sub(_JOB, "1", name) for e in filled for name in _NAME_WITH_JOB.findall(e))
    return {re.sub(r"^(\.\.?/)+", "", each) for each in found} - {"1"}


def _has_job(options: Options, text: str) -> bool:
    is_replaced = options.has_placeholders and "job" not in options.links
    return JOB_VARIABLE in text or (is_replaced and "job" in placeholders_in(text))


def _tells_service(options: Options, service: ServiceOptions) -> bool:
    return any(_has_job(options, each) for each in _settings(service))


def _may_know_job(options: Options, service: ServiceOptions) -> bool:
    """Return True if the user need not be told to pass the parallel job's number to a service.

    Either its settings already contain the {job} placeholder, or it uses an external server, for
    which the same advice is given separately.
    """
    return bool(_servers(service)) or _tells_service(options, service)


def _servers(service: ServiceOptions) -> list[str]:
    """Return the names of the --link proxies from a service to external servers.

    Proxies to other services under test are left out, since each parallel job runs its own
    instances of those.
    """
    return [name for name, target in service.links.items() if not isinstance(target, str)]


def _settings(service: ServiceOptions) -> list[str]:
    lines = (line for each in service.templates.values() for line in each.text.splitlines())
    return [*service.command, *service.env.values(), *lines]


def _scripts(options: Options, service: ServiceOptions) -> list[str]:
    scripts = (options.setup, service.setup, service.results, options.feed, options.invariant)
    return [each for each in scripts if each]
