"""Runs a test suite through the drills.

The suite finds a broker in KAFKA_BOOTSTRAP_SERVERS. Brokers that it starts itself learn of the
drill from the KBROKER_TEST_* variables, and each writes its report to a file in one directory.
"""

import json
import os
from contextlib import asynccontextmanager
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.inputs import UserError
from kbroker.drills.own_findings import own_finding
from kbroker.drills.sandbox import check_no_failures, open_sandbox
from kbroker.harness.control.link import plain_nursery
from kbroker.local.temporary import make_temporary_directory
from kbroker.system.processes import is_running
from kbroker.testing.defaults import DRILL_DIR_KEY, DRILL_KEY, VARIABLES

from .command import run_command
from .drilling import DrillAccount, Drilling
from .outcome import checker_findings, judge
from .plans import BASELINE

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Sequence

    from kbroker.drills.options import Options
    from kbroker.drills.report_types import DrillFinding, DrillResult
    from kbroker.drills.sandbox import Sandbox

    from .plans import SuiteDrill

# Without --timeout, a drill may take so many times as long as the baseline run, and so much more.
LIMIT_FACTOR: Final = 5
LIMIT_SLACK_S: Final = 60.0
HIT_S: Final = 10.0  # more for each hit: an outage, and the longest backoff of a client after it
HITS_MAX: Final = 1000
LAST_ACCOUNT_S: Final = 10.0  # for a broker that outlives the suite to give its final account
POLL_S: Final = 0.05


class Suite:
    """Runs the user's test suite once per drill. Runs may overlap, and may raise UserError."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._baseline_s: float | None = None

    async def baseline(self) -> tuple[DrillResult, Sequence[DrillAccount]]:
        result, accounts = await self._run(BASELINE)
        self._baseline_s = result.seconds
        return result, accounts

    async def run(self, drill: SuiteDrill) -> DrillResult:
        result, _ = await self._run(drill)
        return result

    async def _run(self, drill: SuiteDrill) -> tuple[DrillResult, list[DrillAccount]]:
        options, directory = self._options, make_temporary_directory()
        try:
            async with drilled_sandbox(options, drill) as (sandbox, drilling):

                def limit_s() -> float:
                    hits = sum(each["hits"] for each in read_accounts(directory.path))
                    return time_limit_s(options, self._baseline_s, drilling.firing.hits + hits)

                keys = {
                    **drill.settings,
                    DRILL_KEY: drill.name,
                    DRILL_DIR_KEY: directory.path,
                }
                environment = sandbox.environment | {VARIABLES[key]: keys[key] for key in keys}
                output, status = bytearray(), None
                async with plain_nursery() as nursery:
                    nursery.start_soon(cancel_after, limit_s, nursery.cancel_scope)
                    status = await run_command(options.command, environment, output)
                    nursery.cancel_scope.cancel()
                seconds = trio.current_time() - sandbox.began_s
                accounts = [await drilling.account(), *await last_accounts(directory.path)]
        finally:
            directory.remove()
        check_no_failures([text for each in accounts for text in each["failures"]])
        # The checker's come first, since they say why the tests have failed.
        findings = checker_findings(options, accounts) + _own_findings(status, seconds)
        text = output.decode(errors="replace")
        result = judge(
            options,
            drill,
            accounts,
            findings,
            began_s=sandbox.began_s,
            seconds=seconds,
            output=text,
        )
        return result, accounts


@asynccontextmanager
async def drilled_sandbox(
    options: Options, drill: SuiteDrill
) -> AsyncIterator[tuple[Sandbox, Drilling]]:
    """Run fresh brokers that inject a drill's faults during the block. Raises UserError."""
    make = partial(Drilling, drill=drill)
    async with open_sandbox(options, drill.settings, name=drill.name, make_monitor=make) as sandbox:
        assert isinstance(sandbox.monitor, Drilling)
        yield sandbox, sandbox.monitor


def time_limit_s(options: Options, baseline_s: float | None, hits: int) -> float:
    """Return how many seconds a run of the test suite may take, after `hits` injected faults.

    `baseline_s` is the duration of the run without faults, or None during that run.
    """
    if options.timeout_s is not None:
        return options.timeout_s
    if baseline_s is None:
        return float("inf")
    return LIMIT_FACTOR * baseline_s + LIMIT_SLACK_S + HIT_S * min(hits, HITS_MAX)


async def cancel_after(limit_s: Callable[[], float], scope: trio.CancelScope) -> None:
    """Cancel `scope` after `limit_s()` seconds. The limit may grow during the wait."""
    began = trio.current_time()
    deadline = began + limit_s()
    while deadline > trio.current_time():
        await trio.sleep_until(deadline)
        deadline = began + limit_s()
    scope.cancel()


def read_accounts(directory: str) -> list[DrillAccount]:
    """Read the reports of the brokers that the tests have started. Raises UserError."""
    accounts = []
    for name in sorted(os.listdir(directory)):
        if name.endswith(".json"):
            with open(f"{directory}/{name}", encoding="utf-8") as file:
                accounts.append(json.load(file))
    if any(each.keys() != DrillAccount.__required_keys__ for each in accounts):
        raise UserError(
            "The tests have started another version of kbroker. Use the same version for the "
            "drill and for the library in the tests."
        )
    return accounts


async def last_accounts(directory: str) -> list[DrillAccount]:
    """Return the brokers' reports from `directory`, once each is final or its broker has exited.

    The wait ends after LAST_ACCOUNT_S seconds. A report that is still not final gets a note that
    the broker's last requests were not checked.
    """
    accounts = read_accounts(directory)
    with trio.move_on_after(LAST_ACCOUNT_S):
        while any(not each["is_final"] and is_running(each["pid"]) for each in accounts):
            await trio.sleep(POLL_S)
            accounts = read_accounts(directory)
    accounts = read_accounts(directory)  # a broker may have written its last one and then ended
    for each in accounts:
        if not each["is_final"]:
            each["unchecked"].append("The last requests to a broker that the tests did not stop.")
    return accounts


def _own_findings(status: int | None, seconds: float) -> list[DrillFinding]:
    if status is None:
        message = f"The tests had not ended after {seconds:.0f} s, and were stopped."
        fix = "Find what they wait for in their output. If they are only slow, raise --timeout."
        return [own_finding("stuck", message, fix=fix)]
    if status == 0:
        return []
    how = f"status {status}" if status > 0 else f"signal {-status}"
    return [own_finding("command-failed", f"The tests failed with {how}.")]
