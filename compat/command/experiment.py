"""Finds out which differences a broker's settings cause, by giving those settings to kbroker.

The checks that differ run again on a local kbroker, which listens on loopback, keeps its data in
the run's temporary folder, and ends with the run. It gets neither the login nor the environment.
"""

import re
import shlex
import sys
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from kbroker.common.releases.release import find_release
from kbroker.common.text import count_text, cut
from kbroker.compat.brokers import HOST, Address
from kbroker.compat.differential.config_requests import BROKER, SET, alter
from kbroker.compat.differential.recording import SETTINGS, read, recorded
from kbroker.compat.differential.scenarios.features import SAFE, UPGRADE, update
from kbroker.compat.guard import Guard
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import WaitTimeout, until
from kbroker.compat.leftovers import FAILURES, Asker
from kbroker.compat.raw import Connector
from kbroker.compat.reports.results import Outcome, Run
from kbroker.local.interpreter import kbroker_command

from .crashes import StartedRun
from .excuses import may_be_excused, without_shared
from .rounds import Rounds, RunEnded
from .settings import (
    FIXED_LEVELS,
    changed_levels,
    changed_settings,
    taken_by_kbroker,
)
from .starting import StartedBroker
from .supervising import child_environment
from .target import CLUSTER_SOURCE, DYNAMIC_SOURCE

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from kbroker.compat.reports.results import Check

    from .plan import RunPlan
    from .target import Target

NODES_MAX = 3
NAMES_CHARACTERS_MAX = 10_000  # of a note
NOT_TAKEN = "kbroker cannot take these {}, so they excuse nothing"
# A local cluster would otherwise choose higher values than Kafka's defaults.
OF_A_CLUSTER = {"default.replication.factor": "1", "min.insync.replicas": "1"}
# Other variables, such as KAFKA_LISTENERS, could configure the local broker.
INHERITED = re.compile(r"PATH$|LANG$|LC_|PYTHON|(DY)?LD_")


def excuse_by_experiment(rounds: Rounds, plan: RunPlan) -> None:
    """Take out of a run the differences that kbroker shows too.

    Raises RunEnded after a signal, or at the time limit. If kbroker fails, the differences stay,
    and a note says so.
    """
    run, target = rounds.run, plan.target
    differing = {check.id: check for check in run.checks if may_be_excused(check)}
    if target is None or not differing:
        return
    release = find_release(plan.release)
    recording = read(recorded(release))
    changed = {k: v for k, v in changed_settings(target, recording).items() if v is not None}
    settings, levels = taken_by_kbroker(changed, release), changed_levels(target, recording)
    for name in FIXED_LEVELS:  # `assumptions.py` knows what they change
        levels.pop(name, None)
    _note(run, NOT_TAKEN.format("settings"), changed.keys() - settings)
    if not (settings or levels):
        return
    trial = _Trial(
        Run(target="kbroker", reference=run.reference, command=[]),
        [(HOST, free_ports(1)[0])],
        rounds.signals,
        rounds.deadline,
        rounds.progress,
        original=target,
        settings=settings,
        levels=levels,
    )
    try:
        trial.repeat(plan, differing)
    except RunEnded as error:
        run.is_out_of_time |= trial.run.is_out_of_time
        if rounds.signals or run.is_out_of_time:
            raise RunEnded(f"{error}, while kbroker repeated the checks that differ") from error
        run.notes.append(f"The checks that differ could not be repeated on kbroker: {error}")
    finally:
        repeated = [one for one in trial.run.checks if one.id in differing and _has_run(one)]
        run.update(without_shared(differing[one.id], one) for one in repeated)
        share = f"{len(repeated)} of {count_text(len(differing), 'differing check')}"
        taken = {*settings, *levels} - trial.refused
        _note(run, f"kbroker repeated {share} with these settings", taken)
        _note(run, NOT_TAKEN.format("feature levels"), trial.refused)


def _has_run(check: Check) -> bool:
    return bool(check.differences) or check.outcome is Outcome.EQUAL


def _note(run: Run, text: str, names: Collection[str]) -> None:
    if names:
        run.notes.append(f"{text}: {cut(', '.join(sorted(names)), NAMES_CHARACTERS_MAX)}.")


@dataclass(kw_only=True)
class _Trial(Rounds):
    """The rounds on a local kbroker that stands in for the broker under test."""

    original: Target
    settings: Mapping[str, str]
    levels: Mapping[str, int]
    refused: set[str] = field(default_factory=set)  # features

    def repeat(self, plan: RunPlan, ids: Collection[str]) -> None:
        """Run some checks of a plan. Raises RunEnded."""
        self.waiting_for("the start of kbroker")
        checks = count_text(len(ids), "differing check")
        print(f"Repeating {checks} on kbroker with the broker's settings.", file=sys.stderr)
        folder = plan.folder / "experiment"
        folder.mkdir()
        environment = {k: v for k, v in child_environment().items() if INHERITED.match(k)}
        connector = Connector(Guard(""), None, plan.request_timeout_s)
        address = Address(self.addresses[0][1]).through(connector)
        broker = StartedBroker(self._command(plan.release), address, folder, environment)
        StartedRun(self, broker).run(replace(plan, folder=folder, only=frozenset(ids)))

    def reach(self, plan: RunPlan) -> Target:
        """Give kbroker what it cannot get at its start, and have it treated like the original."""
        try:
            with Asker(*self.addresses[0], Connector(None, None, plan.request_timeout_s)) as asker:
                self._configure(asker)
            target = until(lambda: self._if_ready(super(_Trial, self).reach(plan)))
        except (*FAILURES, WaitTimeout) as error:
            raise RunEnded(f"kbroker did not take the settings: {error}") from error
        # The same versions are then sent, and the same configs are left out of descriptions.
        served = {
            key: range(max(ours.start, theirs.start), min(ours.stop, theirs.stop))
            for key, ours in target.served.items()
            if (theirs := self.original.served.get(key))
        }
        served = {key: versions for key, versions in served.items() if versions}
        settings, overridden = self.original.settings, self.original.overridden
        return replace(target, served=served, settings=settings, overridden=overridden)

    @property
    def _node_ids(self) -> list[int]:
        home = self.original.node_id
        return [home, *sorted(self.original.nodes.keys() - {home})][:NODES_MAX]

    def _command(self, release: str) -> str:
        ids, settings = self._node_ids, SETTINGS | dict(self.settings)
        if len(ids) == 1:
            words = ["serve", "--listen", f"{HOST}:{self.addresses[0][1]}"]
            settings["node.id"] = str(ids[0])
        else:
            ports = ",".join(map(str, [self.addresses[0][1], *free_ports(len(ids) - 1)]))
            words = ["cluster", "start", f"--listener=PLAINTEXT://{HOST}:{ports}"]
            words.append(f"--node-ids={','.join(map(str, ids))}")
            settings = OF_A_CLUSTER | {k: v for k, v in settings.items() if k != "node.id"}
        words += [f"--set={name}={value}" for name, value in settings.items()]
        command = kbroker_command(*words, "--no-sync", "--as", release)
        return f"exec {shlex.join(command)} --data {{data}}"

    def _configure(self, asker: Asker) -> None:
        """Set the feature levels, and repeat dynamic settings, since tests see their source."""
        resources = {DYNAMIC_SOURCE: str(self.original.node_id), CLUSTER_SOURCE: ""}
        for name, value in self.settings.items():
            if (resource := resources.get(self.original.settings[name][1])) is not None:
                asker.newest(alter(BROKER, resource, (name, SET, value)))  # or it stays static
        for name, level in self.levels.items():
            changes = (update((name, level, direction)) for direction in (SAFE, UPGRADE))
            if all(asker.newest(change).error_code for change in changes):
                self.refused.add(name)

    def _if_ready(self, target: Target) -> Target | None:
        self.waiting_for("kbroker to take the settings")
        awaited = self.levels.keys() - self.refused
        has_levels = all(target.features.get(name) == self.levels[name] for name in awaited)
        return target if has_levels and len(target.nodes) == len(self._node_ids) else None
