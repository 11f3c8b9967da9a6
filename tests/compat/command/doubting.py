"""Builds the doubts about a broker, and checks for them to excuse."""

from dataclasses import replace

from kbroker.compat.command.assumptions import SEE_FEATURES, Doubts
from kbroker.compat.command.plan import RunPlan
from kbroker.compat.command.target import DEFAULT_SOURCE, Target
from kbroker.compat.differential.peer import Entry
from kbroker.compat.differential.recording import Recording
from kbroker.compat.differential.scenario_runner import Observations
from kbroker.compat.reports.results import Check, Outcome

STATIC_SOURCE = 4
LEVELS = dict.fromkeys(SEE_FEATURES, 1)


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
