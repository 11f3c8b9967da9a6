"""Builds the doubts about a broker, and checks for them to excuse."""

from dataclasses import replace
from importlib import import_module

from kbroker.common.releases.release import NEWEST
from kbroker.compat.command.assumptions import Doubts
from kbroker.compat.command.plan import RunPlan
from kbroker.compat.command.target import DEFAULT_SOURCE, Target
from kbroker.compat.differential.peer import Entry
from kbroker.compat.differential.recording import Recording
from kbroker.compat.differential.scenario_runner import Observations
from kbroker.compat.differential.scenarios import all_scenarios
from kbroker.compat.reports.results import Check, Outcome

STATIC_SOURCE = 4
LEVELS = dict.fromkeys(("metadata.version", *NEWEST.features), 1)


def doubts(settings=(), *, release="4.4", is_disposable=False, **fields):
    """Return the doubts about a broker that is like the recorded one, but for the arguments."""

    def observed(step, answer):
        return Observations(None, [Entry(step, "note", 0, None, answer)])

    theirs = {
        "auto.create.topics.enable": ("true", DEFAULT_SOURCE),
        "num.partitions": ("1", DEFAULT_SOURCE),
    }
    levels = [{"name": name, "max_version_level": level} for name, level in LEVELS.items()]
    scenarios = {
        "all_keys.of_a_broker": observed("broker", theirs),
        "api_versions.versions": observed("v3", {"finalized_features": levels}),
    }
    ours = theirs | {name: (value, STATIC_SOURCE) for name, value in dict(settings).items()}
    target = replace(Target(None, {}, 1, {1: ("a", 1)}, {}, LEVELS, ours), **fields)
    plan = RunPlan(
        folder=None, release=release, areas=[], words=[], target=target, is_disposable=is_disposable
    )
    return Doubts(plan, Recording("Kafka", "", "", {}, {}, scenarios))


def differing(name, *differences):
    return Check(name, "", Outcome.DIFFERENT, differences=list(differences))


def marks_of(check_id):
    """Return the marks of a scenario, or of the only test whose name starts like the check's."""
    name, _, part = check_id.partition("/")
    folder, _, module = name.partition(".")
    if folder not in ("behaviour", "clients"):
        return next(one.marks for one in all_scenarios() if one.name == name)
    module = import_module(f"kbroker.compat.{folder}.test_{module}")
    (test,) = (one for key, one in vars(module).items() if key.startswith(part))
    return marks_in(module, test)


def marks_in(*owners):
    """Return the marks that these modules and tests have from `pytest.mark.marked`."""
    lists = [getattr(one, "pytestmark", []) for one in owners]
    markers = [one for found in lists for one in (found if isinstance(found, list) else [found])]
    return {mark for one in markers if one.name == "marked" for mark in one.args}
