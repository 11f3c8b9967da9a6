"""Runs `kbroker compat`: checks the options, has the rounds run, and reports."""

import os
import tempfile
import time
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.cli.shared.remote import bootstrap_of, command_config_of, parse_bootstrap
from kbroker.common.inputs import UserError
from kbroker.common.releases.release import UnknownRelease, find_release
from kbroker.compat import login
from kbroker.compat.brokers import HOST, Address
from kbroker.compat.differential.recording import recorded
from kbroker.compat.differential.run import new_seed
from kbroker.compat.guard import Guard
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.raw import Connector
from kbroker.compat.reports import SUFFIXES, conclude
from kbroker.compat.reports.areas import AREAS
from kbroker.compat.reports.baseline import BaselineError, read_baseline
from kbroker.compat.reports.results import Obstacle, Run

from .crashes import StartedRun
from .experiment import excuse_by_experiment
from .plan import RunPlan
from .progress import progress
from .redacting import redact
from .rounds import Rounds, RunEnded
from .starting import StartedBroker
from .supervising import Worker, noting_signals

if TYPE_CHECKING:
    import argparse

    from kbroker.common.releases.release import Release

WORKLOAD_S = 50
SEARCH_SHARE = 1 / 3  # of --timeout, within which the workload may begin to minimise a failure


def main(arguments: argparse.Namespace) -> int:
    """Return the exit status. Raises UserError for invalid options, before anything is sent."""
    release = _checked(arguments)
    with tempfile.TemporaryDirectory(prefix="kbroker-compat-") as folder:
        plan = RunPlan(
            folder=Path(folder),
            release=release.name,
            areas=arguments.area,
            words=arguments.check,
            seed=new_seed(),
            is_disposable=arguments.disposable,
            is_long=arguments.long,
            at_once=arguments.at_once,
            request_timeout_s=arguments.request_timeout,
            skipped=arguments.skip,
            workload_seed=arguments.seed,
            workload_s=WORKLOAD_S,
            search_deadline=time.monotonic() + arguments.timeout * SEARCH_SHARE,
        )
        secrets = _log_in_with(command_config_of(arguments))
        if arguments.list:
            return _list(plan)
        try:
            baseline = read_baseline(arguments.baseline) if arguments.baseline else None
        except BaselineError as error:
            raise UserError(str(error)) from error
        bootstrap = _bootstrap(arguments)
        addresses = parse_bootstrap(bootstrap, "--bootstrap")
        run = Run(
            target=bootstrap,
            reference=f"Apache Kafka {release.version}",
            command=_repeating(arguments, release),
            disposable=arguments.disposable,
        )
        began = time.monotonic()
        with noting_signals() as signals:
            with progress() as shown:
                rounds = Rounds(run, addresses, signals, began + arguments.timeout, shown)
                _check(rounds, plan, arguments.start, arguments.report)
            run.seconds = time.monotonic() - began
            redact(run, secrets, rounds.foreign_names)
            return conclude(
                run,
                baseline=baseline,
                reports=arguments.report,
                write_baseline=arguments.write_baseline,
            )


def _checked(arguments: argparse.Namespace) -> Release:
    """Return the reference release. Raises UserError for an invalid option."""
    try:
        release = find_release(arguments.release)
    except UnknownRelease as error:
        raise UserError(f"--as {arguments.release}: {error}.") from error
    if not recorded(release).exists():
        raise UserError(f"--as {arguments.release}: the suite has no recording of this release.")
    arguments.area = [area for word in arguments.area for area in word.split(",")]
    for area in arguments.area:
        if area not in AREAS:
            raise UserError(f"--area {area}: the areas are {', '.join(AREAS)}.")
    for path in arguments.report:
        if path.suffix not in SUFFIXES:
            raise UserError(f"--report {path}: the name must end in {', '.join(SUFFIXES)}.")
    for path in filter(None, [*arguments.report, arguments.write_baseline]):
        if path.is_dir() or not os.access(path if path.exists() else path.parent, os.W_OK):
            raise UserError(f"Cannot write {path}.")
    if not arguments.timeout or not arguments.request_timeout:
        raise UserError("--timeout and --request-timeout must be above 0.")
    return release


def _list(plan: RunPlan) -> int:
    with Worker(plan) as worker:
        while worker.runs():
            pass
        if worker.failure:
            raise UserError(worker.failure)
    plan.refuse_unknown(worker.checks)
    width = max(map(len, AREAS))
    for check in sorted(worker.checks.values(), key=lambda one: list(AREAS).index(one.area)):
        if not plan.why_skipped([check.id]):
            print(f"{check.area:<{width}}  {check.id}")
    return 0


def _bootstrap(arguments: argparse.Namespace) -> str:
    """Return the broker's addresses. A started broker never has the default ones."""
    if arguments.start is None or arguments.bootstrap:
        return bootstrap_of(arguments)
    if "{port}" not in arguments.start:
        raise UserError("--start needs {port} in its command, or the address in --bootstrap.")
    return f"{HOST}:{free_ports(1)[0]}"


def _log_in_with(path: str | None) -> list[str]:
    """Choose the login of this process and its children, and return its secrets."""
    os.environ[login.FILE_VARIABLE] = path or ""
    os.environ[login.FOLDER_VARIABLE] = os.getcwd() if path else ""
    login.chosen.cache_clear()
    chosen = login.chosen()
    return chosen.secrets if chosen else []


def _repeating(arguments: argparse.Namespace, release: Release) -> list[str]:
    """Return the start of a command line that repeats a check of this run."""
    words = ["kbroker", "compat", *(["--start", arguments.start] if arguments.start else [])]
    if arguments.bootstrap or not arguments.start:
        words += ["--bootstrap", bootstrap_of(arguments)]
    words += ["--as", release.name]
    if arguments.seed != RunPlan.workload_seed:
        words += ["--seed", str(arguments.seed)]
    if path := command_config_of(arguments):
        words += ["--command-config", path]
    return words + [f"--{flag}" for flag in ("disposable", "long") if getattr(arguments, flag)]


def _check(rounds: Rounds, plan: RunPlan, start_command: str | None, reports: list[Path]) -> None:
    run, broker = rounds.run, None
    try:
        if start_command is None:
            rounds.run_round(plan)
        else:
            host, port = rounds.addresses[0]
            connector = Connector(Guard(""), login.chosen(), plan.request_timeout_s)
            address = Address(port, host).through(connector)
            broker = StartedBroker(start_command, address, plan.folder)
            StartedRun(rounds, broker).run(plan)
    except RunEnded as error:
        run.ended = str(error)
    if broker:
        broker.output.add_to(run, reports[0].with_suffix(".broker.log") if reports else None)
    _log_in_with(None)  # the local kbroker needs no login, and must not get this one
    try:
        excuse_by_experiment(rounds, plan)
    except RunEnded as error:
        run.ended = run.ended or str(error)
    if slow := sum(check.obstacle is Obstacle.TOO_SLOW for check in run.checks):
        run.notes.append(f"Checks that were too slow to judge: {slow}. A lower --at-once may help.")
    run.notes += [check.note for check in run.checks if check.note]
