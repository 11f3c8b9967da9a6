"""Finds what two jobs would share, from the options and from the calm run. It does no I/O.

Whatever is not known to be separate counts as shared. A name with {job} in it is separate.
"""

from __future__ import annotations

import os
import re
from typing import TYPE_CHECKING, Final

from kbroker.drills.run.surroundings import (
    JOB_VARIABLE,
    LINK_VARIABLE,
    PORT_VARIABLE,
    placeholders_in,
)

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.drills.options import Options
    from kbroker.drills.run.usage import Usage

_JOB: Final = rf"(?:(?<!\$)\{{job\}}|\$\{{?{JOB_VARIABLE}\}}?)"
_NAME_WITH_JOB: Final = re.compile(rf"(?<![\w./-])[\w./-]*{_JOB}[\w.-]*")


def remedies(options: Options, usage: Usage) -> list[str]:
    """Return what the user must do before jobs can run side by side, as imperative clauses."""
    found = [*_of_options(options), *_of_links(options), *_of_usage(options, usage)]
    has_unreplaced = any("{job}" in e for e in (*_scripts(options), *options.command))
    if found and has_unreplaced and not options.has_placeholders:
        found.append("add --env 'JOB={job}', without which {job} is not replaced")
    return found


def _of_options(options: Options) -> Iterator[str]:
    for each in options.fixed_ports:
        yield f"leave out the fixed port of {each}"
    scripts = {"--setup": options.setup, "--results": options.results}
    if shared := [name for name, text in scripts.items() if text and not _has_job(options, text)]:
        yield f"give each job its own database or files, with {{job}} in {' and '.join(shared)}"
    if any(scripts.values()) and not options.links and not _tells_service(options):
        yield "tell the service its {job}, in its command or with --env"
    if (feed := options.feed) and not _has_job(options, feed):
        is_own = {"port", "bootstrap"} & placeholders_in(feed) or PORT_VARIABLE in feed
        yield from () if is_own else ["put {port} or {job} into --feed"]
    for path in options.templates:
        if not _has_job(options, path):
            yield f"put {{job}} into the file name of --template {path}.in"


def _of_links(options: Options) -> Iterator[str]:
    def has_both(text: str, link: str) -> bool:
        has_link = link in placeholders_in(text) or LINK_VARIABLE + link.upper() in text
        return has_link and _has_job(options, text)

    for link in options.links:
        # The service may get the server and the database in two settings. Then a script tells.
        texts = [*_settings(options), *(_scripts(options) if _tells_service(options) else ())]
        if not any(has_both(each, link) for each in texts):
            advice = f"put {{job}} into the address for {link}, as in {{{link}}}/shop_{{job}}"
            if _tells_service(options):
                advice += f" (or pass --jobs, if another setting gives each job its own {link})"
            yield advice


def _of_usage(options: Options, usage: Usage) -> Iterator[str]:
    if not usage.is_seen or options.signal_command is not None:
        yield "pass --jobs, since kbroker cannot see which ports and files the service uses"
        return
    names = _names_of_first_job(options)
    for port in sorted(usage.ports):
        if str(port) not in names:
            yield f"let the service listen on {{port}}, and not on {port}"
    for server in sorted(usage.servers):
        yield f"add a --link with {{job}} for the server at {server}"
    own = [re.compile(rf"/{re.escape(each.lstrip('/'))}(?![0-9])") for each in names]
    written = {os.path.abspath(each) for each in options.templates}
    if files := sorted(e for e in usage.files - written if not any(n.search(e) for n in own)):
        more = f" and {len(files) - 1} more files" if files[1:] else ""
        first = files[0].removeprefix(os.path.join(os.getcwd(), ""))
        yield f"put {{job}} into the path of {first}{more}"
    if not usage.has_all_files:
        yield "pass --jobs, since the working directory has too many files to watch"


def _names_of_first_job(options: Options) -> set[str]:
    """Return the paths and numbers that have {job} in them, as they were in the calm run."""
    texts = (*_settings(options), *_scripts(options), *options.templates)
    filled = (e.replace("{instance}", "1") for e in texts if _has_job(options, e))
    found = (re.sub(_JOB, "1", name) for e in filled for name in _NAME_WITH_JOB.findall(e))
    return {re.sub(r"^(\.\.?/)+", "", each) for each in found} - {"1"}


def _has_job(options: Options, text: str) -> bool:
    is_replaced = options.has_placeholders and "job" not in options.links
    return JOB_VARIABLE in text or (is_replaced and "job" in placeholders_in(text))


def _tells_service(options: Options) -> bool:
    return any(_has_job(options, each) for each in _settings(options))


def _settings(options: Options) -> list[str]:
    lines = (line for each in options.templates.values() for line in each.text.splitlines())
    return [*options.command, *options.env.values(), *lines]


def _scripts(options: Options) -> list[str]:
    return [each for each in (options.setup, options.results, options.feed) if each]
