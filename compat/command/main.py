"""Runs `kbroker compat`: surveys the broker, supervises the worker, cleans up and reports."""

from __future__ import annotations

import os
import sys
import tempfile
import time
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.cli.shared.remote import bootstrap_of, command_config_of, parse_bootstrap
from kbroker.common.inputs import UserError
from kbroker.common.releases.release import UnknownRelease, find_release
from kbroker.compat import login
from kbroker.compat.differential.recording import recorded
from kbroker.compat.differential.run import new_seed
from kbroker.compat.leftovers import FAILURES, made_by, remove, why_unfit
from kbroker.compat.reports import SUFFIXES, conclude
from kbroker.compat.reports.areas import AREAS
from kbroker.compat.reports.baseline import BaselineError, read_baseline
from kbroker.compat.reports.results import Run, selects

from .plan import RunPlan
from .progress import progress
from .redacting import redact
from .slowness import TOO_SLOW
from .supervising import Worker, noting_signals
from .target import session_of, survey
from .watching import Watch, describe_failure

if TYPE_CHECKING:
    import argparse
    from collections.abc import Collection

    from kbroker.common.releases.release import Release

    from .target import Target

UNFINISHED = "the run ended early"
CRASHED = "its process crashed in a client library"
LAST_TRY_S = 3.0  # the wait for a broker that has failed, to clean up after all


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
        )
        if arguments.list:
            return _list(plan)
        try:
            baseline = read_baseline(arguments.baseline) if arguments.baseline else None
        except BaselineError as error:
            raise UserError(str(error)) from error
        addresses = parse_bootstrap(bootstrap_of(arguments), "--bootstrap")
        secrets = _log_in_with(command_config_of(arguments))
        run = Run(
            target=bootstrap_of(arguments),
            reference=f"Apache Kafka {release.version}",
            command=_repeating(arguments, release),
            disposable=arguments.disposable,
        )
        began = time.monotonic()
        plan.target = _reach(addresses, plan, run)
        with noting_signals() as signals:
            if plan.target is not None:
                _check(plan, run, signals, began + arguments.timeout)
            run.seconds = time.monotonic() - began
            redact(run, secrets, plan.target.foreign_names if plan.target else ())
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
    _refuse_unknown(plan.words, worker.checks)
    width = max(map(len, AREAS))
    for check in sorted(worker.checks.values(), key=lambda one: list(AREAS).index(one.area)):
        print(f"{check.area:<{width}}  {check.id}")
    return 0


def _refuse_unknown(words: list[str], ids: Collection[str]) -> None:
    for word in words:
        if not any(selects(word, check_id) for check_id in ids):
            raise UserError(f"--check {word}: there is no such check. --list prints them all.")


def _log_in_with(path: str | None) -> list[str]:
    """Choose the login of this process and its children, and return its secrets."""
    os.environ[login.FILE_VARIABLE] = path or ""
    os.environ[login.FOLDER_VARIABLE] = os.getcwd() if path else ""
    login.chosen.cache_clear()
    chosen = login.chosen()
    return chosen.secrets if chosen else []


def _repeating(arguments: argparse.Namespace, release: Release) -> list[str]:
    """Return the start of a command line that repeats a check of this run."""
    words = ["kbroker", "compat", "--bootstrap", bootstrap_of(arguments), "--as", release.name]
    if path := command_config_of(arguments):
        words += ["--command-config", path]
    return words + [f"--{flag}" for flag in ("disposable", "long") if getattr(arguments, flag)]


def _reach(addresses: list[tuple[str, int]], plan: RunPlan, run: Run) -> Target | None:
    """Survey the first broker that answers. If none does, note why in the run."""
    failures = []
    for host, port in addresses:
        try:
            return survey(host, port, plan.request_timeout_s)
        except FAILURES as error:
            failures.append(f"the broker at {host}:{port} {describe_failure(error)}")
    run.ended = "; ".join(failures)
    return None


def _check(plan: RunPlan, run: Run, signals: list[str], deadline: float) -> None:
    """Run the checks into `run`, and remove what they made however they end."""
    target = plan.target
    assert target is not None
    run.served = target.served
    # Even on a disposable broker, the cleanup has no business with anything foreign.
    target.impose_terms(plan.seed, plan.request_timeout_s, is_disposable=False)
    session = session_of(plan.seed)
    print(f"The names of this run's topics and groups contain {made_by(session)}", file=sys.stderr)
    is_large = not plan.is_disposable and (plan.areas or not plan.words)
    if is_large and (why := why_unfit(target.broker, session)):
        run.ended = f"{why}; --check still runs single checks"
        run.left_behind = remove(target.broker, session)
        return
    unconfirmed = plan.words
    watch = Watch(target.broker)
    try:
        with watch, Worker(plan) as worker, progress() as show:
            while not run.ended and worker.runs():
                if unconfirmed and worker.has_begun:
                    _refuse_unknown(unconfirmed, worker.checks)
                    unconfirmed = []
                if worker.done_at:
                    show(*worker.counts)
                if signals:
                    run.ended = f"it was interrupted by {signals[0]}"
                elif time.monotonic() > deadline:
                    run.ended = (
                        f"it reached --timeout while it ran {worker.running_at(time.monotonic())}"
                    )
                elif watch.failure:
                    break
            run.ended = run.ended or (None if watch.failure else worker.failure)
            if not signals:
                watch.settle()
    finally:
        if watch.failure:
            timeout_s = min(plan.request_timeout_s, LAST_TRY_S)
            target.impose_terms(plan.seed, timeout_s, is_disposable=False)
        if signals:
            print("Cleaning up. A third interruption would leave topics behind.", file=sys.stderr)
        run.left_behind = remove(target.broker, session)
    if watch.failure:
        during = worker.running_at(watch.well_at)
        run.ended = f"the broker at {run.target} {watch.failure}; this began during {during}"
    reason = UNFINISHED if run.ended else CRASHED
    run.checks = worker.results(reason, watch)
    if slow := sum(check.reason.startswith(TOO_SLOW) for check in run.checks):
        run.notes.append(f"Checks that were {TOO_SLOW}: {slow}. A lower --at-once may help.")
    if not run.ended:
        _refuse_unknown(unconfirmed, worker.checks)
