"""`kbroker drill -- COMMAND`: runs a test suite or a service through one fault after another.

The exit status is 65 if a drill or the baseline run has failed, 75 if the run is inconclusive, 1 if
the time budget ended before any drill had injected its fault or a suite has used no broker, and
128 + n after signal n.
"""

import argparse
import logging
import os
import signal
import sys
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from importlib import resources
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.common.inputs import UserError, parse_topic
from kbroker.drills import example
from kbroker.drills.clock import MachineClock
from kbroker.drills.example.client import put_python_on_path
from kbroker.drills.interruption import Interruption
from kbroker.drills.logs import silencer
from kbroker.drills.options import DECLARED, Options
from kbroker.drills.options.declaring import Choice, Count, Option, Seconds, option_words
from kbroker.drills.options.reading import names_in, read_options
from kbroker.drills.reports.files import json_text, junit_text
from kbroker.drills.reports.page import html_text
from kbroker.drills.reports.passwords import Passwords
from kbroker.drills.reports.text import brief, details
from kbroker.drills.runner import chosen_drills, run_drills
from kbroker.drills.seed.loading import drill_seed
from kbroker.drills.wording import names_text
from kbroker.harness.control.link import plain_nursery
from kbroker.local.stop_signals import receiving_stop_signals
from kbroker.services.registry import encode_seed
from kbroker.system.processes import HAS_FORKS_AND_SIGNALS
from kbroker.system.tuning import tuned_for_throughput

from .drill_file import SingleValue, with_file
from .drill_screen import Screen, columns_of
from .run import (
    CHECK_FAILED_STATUS,
    FREE_PORT,
    add_run_options,
    broker_keys,
    command_words,
    ending_signals,
)
from .shared.hosting.hosted import Hosted
from .shared.options.arguments import any_seconds, at_least
from .shared.options.http_options import DEFAULT_PORTS, listen_address
from .shared.options.listening import chosen_address, move_listener
from .shared.options.local import start_logging
from .shared.options.secure import temporary_secure_setting
from .shared.streams.progress import steps

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable
    from contextlib import AbstractAsyncContextManager

    from kbroker.drills.report_types import DrillReport, DrillResult
    from kbroker.harness.control.hub import Hub

INCONCLUSIVE_STATUS: Final = 75  # EX_TEMPFAIL: another run may settle it
_FILES: Final = {"report": html_text, "json": json_text, "junit": junit_text}
# What the command that reruns one drill leaves out, and the options that differ from their names.
_NOT_REPEATED: Final = (
    *("command", "list", "verbose", "http_host", *_FILES),
    *(each.name for each in DECLARED.values() if not each.is_repeated),
)
_OPTIONS: Final = {"release": "--as"}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.usage = "kbroker drill [OPTION]... -- COMMAND [ARGUMENT]..."
    parser.register("action", None, SingleValue)
    parser.set_defaults(accepted=[], kept=[])  # only the options file has them
    group = parser.add_argument_group("drills")
    group.add_argument("--list", action="store_true", help="list the drills, and run none")
    group.add_argument(
        "--example",
        nargs="?",
        const=True,
        choices=["system"],
        help=f"write a small service with a bug to ./{example.SERVICE.folder}, or a system of "
        f"three to ./{example.SYSTEM.folder}, and drill it; if kafka-python is "
        "missing, it is downloaded into that folder",
    )
    group.add_argument(
        "--options", metavar="FILE", help="read further options and the command from a TOML file"
    )
    for each in (e for e in DECLARED.values() if not e.is_for_service):
        group.add_argument(each.flag, help=each.help, **_parsing(each))
    group.add_argument(
        "--verbose",
        action="store_true",
        help="print a line for each drill, and all warnings and notes (default: only if the "
        "output is not a terminal)",
    )
    group.add_argument("--report", metavar="FILE", help="write a report in HTML")
    group.add_argument("--json", metavar="FILE", help="write the results as JSON")
    group.add_argument("--junit", metavar="FILE", help="write the results as JUnit XML")
    group = parser.add_argument_group("a service")
    for each in (e for e in DECLARED.values() if e.is_for_service):
        group.add_argument(each.flag, help=each.help, **_parsing(each))
    add_run_options(parser, registry_port=FREE_PORT)  # since each job has a registry of its own


def _parsing(option: Option) -> dict[str, Any]:
    """Return the keywords of `add_argument` for an option's value."""
    named = {"metavar": option.metavar}
    match option.form:
        case "flag":
            return {"action": "store_true"}
        case "text":
            return named
        case "names":
            return {"action": "extend", "type": _names, "default": [], **named}
        case "paths" | "pairs" | "tables":
            return {"action": "append", "default": [], **named}
        case Count(minimum):
            return {"type": at_least(minimum), **named}
        case Seconds():
            return {"type": any_seconds, **named}
        case Choice(_, values):
            return {"choices": values}


def run(arguments: argparse.Namespace) -> int:
    repeat = _repeating(arguments)  # it names the file, which may hold passwords
    if arguments.example:
        _choose_example(arguments)
    is_command_in_file = arguments.command in ([], ["--"])
    if arguments.options is not None:
        arguments = with_file(arguments, add_arguments)
    arguments.service |= bool(arguments.services)
    faults = _chosen(arguments)
    if arguments.list:
        width = max(map(len, faults), default=0)
        for name, fault in faults.items():
            print(f"{name:<{width}}  {fault}")
        return 0
    if arguments.service:
        _require_signals()
    is_system = arguments.services and arguments.command in ([], ["--"])
    command = [] if is_system else command_words(arguments, "kbroker drill -- pytest")
    files = {name: path for name in _FILES if (path := getattr(arguments, name)) is not None}
    for name, path in files.items():
        _check_writable(name, path)
    if len({os.path.realpath(each) for each in files.values()}) < len(files):
        raise UserError("--report, --json and --junit each need a file of their own.")
    start_logging(logging.WARNING)
    is_brief = sys.stdout.isatty() and not arguments.verbose
    interruption = Interruption()
    with ExitStack() as until_reported:
        with ExitStack() as stack:
            secure = stack.enter_context(temporary_secure_setting(arguments))
            bar = stack.enter_context(steps("baseline run"))
            silence = stack.enter_context(silencer())
            options = options_of(arguments, command, secure, repeat)
            screen = Screen(bar, options, is_brief=is_brief)

            def show(result: DrillResult) -> None:
                screen.show(result)
                silence()

            options = replace(
                options,
                is_command_in_file=is_command_in_file,
                on_long_work=screen.tell,
                on_suspicion=screen.tell_lastingly,
            )
            drilling = partial(run_drills, options, show, on_progress=bar.count)
            until_reported.enter_context(interruption.by_signals(ending_signals()))
            with tuned_for_throughput():
                outcome = trio.run(_until_signal, drilling, interruption, clock=MachineClock())
        _report(outcome, options, files, is_brief=is_brief)
    return exit_status(outcome)


def exit_status(report: DrillReport) -> int:
    if report.interrupted_by is not None:
        return 128 + signal.Signals[report.interrupted_by]
    if report.is_inconclusive:
        return INCONCLUSIVE_STATUS
    return CHECK_FAILED_STATUS if report.has_failed else int(report.has_shown_nothing)


def _report(
    outcome: DrillReport, options: Options, files: dict[str, str], *, is_brief: bool
) -> None:
    """Write the report files, and print the summary even if that fails. Raises UserError."""
    passwords, written = Passwords(options), {}
    try:
        for name, path in files.items():
            _write(name, path, _FILES[name](passwords.with_hidden_commands(outcome)))
            written[name] = path
    finally:
        shown = passwords.with_working_commands(outcome)
        form = brief if is_brief else details
        text = form(shown, written.get("report", ""), columns_of(sys.stdout))
        print(text if is_brief else f"\n{text}")


def options_of(
    arguments: argparse.Namespace, command: list[str], secure: dict[str, str], repeat: list[str]
) -> Options:
    """Check and convert the arguments. Raises UserError."""
    keys = broker_keys(arguments) | secure
    address = chosen_address(arguments)
    if address is not None and arguments.nodes is None:
        keys = move_listener(keys, *address)
    host, port = address or (None, 0)
    http = {f"--{each}": getattr(arguments, each) for each in DEFAULT_PORTS}
    fixed = [option for option, text in http.items() if text and listen_address(text, option)[1]]

    def beside(hub: Hub, variables: dict[str, str]) -> AbstractAsyncContextManager[None]:
        return Hosted(without_seed, variables).beside(hub, keys)

    encode = None if arguments.registry is None else encode_seed
    seed = drill_seed(arguments.seed, encode, is_service=arguments.service)
    without_seed = argparse.Namespace(**vars(arguments) | {"seed": None})
    return read_options(
        vars(arguments),
        command=command,
        fixed_http_ports=fixed,
        repeat=repeat,
        nodes=arguments.nodes,
        settings=keys,
        seed=seed.after([parse_topic(each) for each in arguments.topic]),
        host=host,
        port=port,
        beside=beside,
        has_metrics=arguments.metrics is not None,
        encode_seed=encode,
        accepted=arguments.accepted,
        kept=arguments.kept,
    )


def _require_signals() -> None:
    if not HAS_FORKS_AND_SIGNALS:
        raise UserError(
            "Drills of a service stop it with signals, which Windows lacks. Run them in WSL or a "
            "container. Drills of a test suite work on Windows."
        )


def _choose_example(arguments: argparse.Namespace) -> None:
    """Set the options for --example and, unless --list is given, write it and enter its folder.

    Raises UserError.
    """
    if arguments.options is not None or arguments.command not in ([], ["--"]):
        raise UserError("--example has its own options and command.")
    chosen = example.SYSTEM if arguments.example == "system" else example.SERVICE
    if arguments.list:
        arguments.options = str(resources.files(chosen.package) / example.OPTIONS_FILE)
        return
    _require_signals()
    if written := example.write_example(Path(chosen.folder), chosen):
        print(f"Wrote {names_text(written)} to {chosen.folder}.")
    for name in _FILES:
        if (path := getattr(arguments, name)) is not None:
            setattr(arguments, name, str(Path(path).absolute()))
    os.chdir(chosen.folder)
    put_python_on_path()
    arguments.options = example.OPTIONS_FILE
    if not arguments.only:
        arguments.only = [chosen.drill]
        arguments.patience = arguments.patience or example.PATIENCE_S
    print(f"In {chosen.folder}, drilling {chosen.subject} with {names_text(arguments.only)}:")


def _repeating(arguments: argparse.Namespace) -> list[str]:
    """Return the words of the command line that are needed to rerun a single drill."""
    given = ((name, value) for name, value in vars(arguments).items() if name not in _NOT_REPEATED)
    return option_words({_OPTIONS.get(n, f"--{n.replace('_', '-')}"): value for n, value in given})


def _chosen(arguments: argparse.Namespace) -> dict[str, str]:
    """Map the name of each chosen drill to a sentence on its fault. Raises UserError."""
    only, skip = arguments.only, arguments.skip
    if not arguments.service:
        return {each.name: each.fault for each in chosen_drills(only, skip)}
    from kbroker.drills.plan import planning

    links, services = names_in(vars(arguments))
    drills = planning.chosen_drills(only, skip, links, services)
    return {each.name: each.fault for each in drills}


async def _until_signal(
    drilling: Callable[..., Awaitable[DrillReport]], interruption: Interruption
) -> DrillReport:
    """Run the drills until they end or a signal arrives, and return the report after cleanup."""

    async def watch(signals: AsyncIterator[int]) -> None:
        interruption.interrupt(signal.Signals(await anext(signals)).name)

    with receiving_stop_signals(*ending_signals()) as signals:
        async with plain_nursery() as nursery:
            nursery.start_soon(watch, signals)
            report = await drilling(interruption=interruption)
            nursery.cancel_scope.cancel()
    return report


def _names(text: str) -> list[str]:
    return [each.strip() for each in text.split(",")]


def _check_writable(option: str, path: str) -> None:
    """Raise UserError if a report file cannot be written, before any time is spent on drills."""
    directory = os.path.dirname(path) or "."
    is_allowed = os.access(path if os.path.exists(path) else directory, os.W_OK)
    if not path or os.path.isdir(path) or not os.path.isdir(directory) or not is_allowed:
        raise UserError(f"--{option} {path}: cannot write this file.")


def _write(option: str, path: str, text: str) -> None:
    try:
        with open(path, "w", encoding="utf-8", newline="") as file:
            file.write(text)
    except OSError as error:
        raise UserError(f"--{option} {path}: {error.strerror}.") from error
