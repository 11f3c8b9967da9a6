"""Randomized fault simulations ("storms"). The same seed always gives the same run.

    python -m tests.sim.storm --seeds 1000 --from 1 --nodes 3    # records, groups, topic changes
    python -m tests.sim.storm --seeds 1000 --quorum              # who controls, and who may vote
    python -m tests.sim.storm --seeds 1000 --aimed               # faults while writes are pending
    python -m tests.sim.storm --seeds 1000 --long                # dozens of restarts, damaged files
    python -m tests.sim.storm --seeds 1000 --consumers           # a consumer group of KIP-848
    python -m tests.sim.storm --seeds 1000 --streams             # a streams group of KIP-1071

Each seed also draws its features (`features.py`), such as an authorizer, age or an operator.

A run that fails is repeated with fewer and fewer faults. What is left of them is printed as a
storm that a test can keep (`tests/sim/kept.py`), and the next seed follows. In the end, a
table shows how often each invariant had something to compare. 100 seeds or more fail if one never
had. This tries new seeds for an hour:

    python -m tests.sim.storm --long --from random --seconds 3600 --no-shrink
"""

import argparse
import gc
import logging
import random
import signal
import sys
import time
from collections import Counter
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from math import inf
from typing import TYPE_CHECKING, Self

from kbroker.common.releases.release import DEFAULT, NAMES

from .checks.audit import table, uncompared
from .checks.broker_rights import allow_cluster_action, checking_denials, with_authorizer
from .checks.decisions import observed_decisions
from .checks.model import Model, Violation
from .faults.age import aged_settings, high_producer_epochs
from .faults.features import AGE, AUTHORIZER, OPERATOR, RANDOM_TURNS, features_of
from .simulator.cluster import simulate
from .simulator.trace import Trace

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from .checks.audit import Expected
    from .checks.model import Counts
    from .faults.drawn import Fault
    from .simulator.cluster import Node, SimCluster


SEEDS = 1 << 32
LIMIT_S = 600.0  # of virtual time; longer than the faults and the timeouts that follow them
AUDITED_SEEDS = 100  # so many must give each invariant something to compare
YOUNG_OBJECTS_MAX = 500_000  # more than most runs create, so collection happens between seeds


@dataclass(frozen=True)
class Storm:
    """One simulation run. If `faults` is None, they are drawn from the seed.

    It has only the `features` that it is given. `with_drawn_features` takes them from the seed.
    """

    seed: int
    faults: tuple[Fault, ...] | None = None
    nodes: int = 1
    release: str = field(default=DEFAULT.name, kw_only=True)
    features: tuple[str, ...] = field(default=(), kw_only=True)

    @property
    def possible_features(self) -> tuple[str, ...]:
        """Return the features that this kind of simulation can have."""
        return ()

    def with_drawn_features(self) -> Self:
        """Return this simulation with the features that its seed draws."""
        return replace(
            self, features=features_of(self.seed, (*self.possible_features, RANDOM_TURNS))
        )

    @property
    def all_faults(self) -> tuple[Fault, ...]:
        return self._own_faults() if self.faults is None else self.faults

    def _own_faults(self) -> tuple[Fault, ...]:
        raise NotImplementedError

    def settings_of(self, node_id: int) -> dict[str, str]:
        """Return the configuration of a node."""
        raise NotImplementedError

    @property
    def comparisons(self) -> Expected:
        """Return the comparisons that AUDITED_SEEDS simulations of this kind must make."""
        raise NotImplementedError

    def prepare(self, node: Node) -> None:
        """Set up a node before its first start."""

    async def happen(self, cluster: SimCluster, model: Model) -> None:
        """Run clients and faults, wait for recovery, and check the result. Raises Violation."""
        raise NotImplementedError


class _Log(logging.Handler):
    """Collects the nodes' logs. A traceback counts as an unexpected exception."""

    def __init__(self, trace: Trace | None) -> None:
        super().__init__()
        self._trace = trace
        self.unexpected: list[BaseException] = []

    def remark(self, what: str) -> None:
        if self._trace is not None:
            self._trace.remark(what)

    def emit(self, record: logging.LogRecord) -> None:
        self.remark(f"{record.levelname} {record.name}: {record.getMessage()}")
        if record.levelno >= logging.ERROR and record.exc_info and record.exc_info[1] is not None:
            self.unexpected.append(record.exc_info[1])


@contextmanager
def _log_in(trace: Trace | None) -> Iterator[_Log]:
    handler, root = _Log(trace), logging.getLogger()
    before, level = root.handlers[:], root.level
    root.handlers[:] = [handler]
    root.setLevel(logging.WARNING if trace is None else logging.INFO)
    try:
        yield handler
    finally:
        root.handlers[:] = before
        root.setLevel(level)


def run(storm: Storm, trace: Trace | None = None, counts: Counts | None = None) -> Model:
    """Run a simulation and return its model. Raises Violation or any error of the run.

    Its comparisons are added to `counts`.
    """

    async def story(cluster: SimCluster) -> None:
        rng = cluster.world.rng("speeds")
        for node in cluster.nodes:
            node.look_s = rng.choice((1e-6, 1e-5, 1e-4))  # from its next start on
        if AUTHORIZER in storm.features:
            await cluster.ready()
            await allow_cluster_action(cluster)
        decisions = observed_decisions(model) if OPERATOR in storm.features else nullcontext()
        with checking_denials(cluster, model), decisions:
            await storm.happen(cluster, model)
        for node in cluster.nodes:
            _check_ends(node, model)

    def settings_of(node_id: int) -> dict[str, str]:
        settings = {**storm.settings_of(node_id), "kbroker.release": storm.release}
        if AGE in storm.features:
            settings |= aged_settings(storm.seed)
        if AUTHORIZER in storm.features:
            return with_authorizer(settings, f"node{node_id}")
        return settings

    epochs = high_producer_epochs(storm.seed) if AGE in storm.features else nullcontext()
    with _log_in(trace) as log, epochs:
        model = Model(log.remark, counts, settings_of(1))
        simulate(
            story,
            nodes=storm.nodes,
            seed=storm.seed,
            settings=settings_of,
            prepare=storm.prepare,
            trace=trace,
            limit_s=LIMIT_S,
            has_random_turns=RANDOM_TURNS in storm.features,
        )
    if log.unexpected:
        raise Violation(f"a node has logged {log.unexpected[0]!r}") from log.unexpected[0]
    return model


def _check_ends(node: Node, model: Model) -> None:
    """Raise Violation if a node's process ended for any reason but a lasting fault of its disk.

    Ended nodes are restarted, so clients would not notice such a crash.
    """
    for error in node.errors:
        model.count("a broker stops only for an injected error")
        if not node.is_excused(error):
            raise Violation(f"{node.name} has crashed: {next(_leaves(error))!r}") from error


def failure(storm: Storm, trace: Trace | None = None, counts: Counts | None = None) -> str | None:
    """Run a simulation and return its failure in one line, or None."""
    try:
        run(storm, trace, counts)
    except Exception as error:
        return "; ".join(f"{type(each).__name__}: {each}" for each in _leaves(error))
    return None


def _leaves(error: BaseException) -> Iterator[BaseException]:
    if isinstance(error, BaseExceptionGroup):
        for each in error.exceptions:
            yield from _leaves(each)
    else:
        yield error


def shrunk[StormT: Storm](storm: StormT, fails: Callable[[StormT], object] = failure) -> StormT:
    """Reduce a failing simulation to the fewest and shortest faults that still fail."""
    faults = list(storm.all_faults)
    size = len(faults)
    while size:
        for at in range(0, len(faults), size):
            fewer = faults[:at] + faults[at + size :]
            if len(fewer) < len(faults) and fails(replace(storm, faults=tuple(fewer))):
                faults = fewer
                break
        else:
            size //= 2
    for i, fault in enumerate(faults):
        shorter = [*faults[:i], replace(fault, for_s=0.0), *faults[i + 1 :]]
        if fault.for_s and fails(replace(storm, faults=tuple(shorter))):
            faults = shorter
    return replace(storm, faults=tuple(faults))


def _seed(text: str) -> int:
    return random.SystemRandom().randrange(SEEDS) if text == "random" else int(text)


def main() -> int:
    """Run the simulations, and return 0 if none fails."""
    from .storms.aimed_storm import AimedStorm
    from .storms.consumer_storm import ConsumerStorm
    from .storms.long_storm import LongStorm
    from .storms.quorum_storm import QuorumStorm
    from .storms.record_storm import RecordStorm
    from .storms.share_storm import ShareStorm
    from .storms.streams_storm import StreamsStorm

    parser = argparse.ArgumentParser(prog="python -m tests.sim.storm", description=__doc__)
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("--seeds", type=int, help="how many; 100, or any with --seconds")
    parser.add_argument(
        "--from", type=_seed, default=1, dest="begin", help="the first or random; 1"
    )
    parser.add_argument("--seconds", type=float, default=inf, help="begin none after that")
    parser.add_argument("--trace", type=argparse.FileType("w"), help="write what happens to a file")
    parser.add_argument("--nodes", type=int, default=1, help="how many share a quorum; 1")
    parser.add_argument("--quorum", action="store_true", help="the seed says how many nodes")
    parser.add_argument("--aimed", action="store_true", help="aim faults at pending writes")
    parser.add_argument("--long", action="store_true", help="restart and damage nodes for long")
    parser.add_argument("--consumers", action="store_true", help="run a KIP-848 consumer group")
    parser.add_argument("--share", action="store_true", help="run a share group")
    parser.add_argument("--streams", action="store_true", help="run a streams group")
    parser.add_argument("--as", dest="release", choices=NAMES, default=DEFAULT.name)
    parser.add_argument("--first", action="store_true", help="end with the first that fails")
    parser.add_argument("--no-shrink", action="store_true", help="do not reduce a failing run")
    options = parser.parse_args()
    counts: Counts = Counter()
    began, failed, done = time.monotonic(), 0, 0
    is_interrupted = False

    def interrupt(*_: object) -> None:
        nonlocal is_interrupted
        is_interrupted = True
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # a second Ctrl-C does not wait for the seed

    # Raise no exception: it would hit whichever simulated task is running, which may survive it.
    signal.signal(signal.SIGINT, interrupt)
    gc.freeze()
    gc.set_threshold(YOUNG_OBJECTS_MAX)
    seeds = options.seeds or (AUDITED_SEEDS if options.seconds == inf else SEEDS)
    for seed in range(options.begin, options.begin + seeds):
        if is_interrupted or time.monotonic() - began > options.seconds:
            break
        gc.collect()  # worlds are large and have reference cycles
        trace = None if options.trace is None else Trace(options.trace)
        storm: Storm
        if options.aimed:
            storm = AimedStorm(seed)
        elif options.long:
            storm = LongStorm(seed)
        elif options.consumers:
            storm = ConsumerStorm(seed)
        elif options.share:
            storm = ShareStorm(seed)
        elif options.streams:
            storm = StreamsStorm(seed)
        elif options.quorum:
            storm = QuorumStorm.of(seed)
        else:
            storm = RecordStorm.of(seed, options.nodes)
        storm = replace(storm, release=options.release).with_drawn_features()
        found = failure(storm, trace, counts)
        done += 1
        if options.trace is not None:
            options.trace.flush()
        if found is not None and options.first:
            print(f"found after {done} seeds: {found}")
            return 1
        if found is not None:
            failed += 1
            print(f"seed {seed} with {list(storm.features)}: {found}", flush=True)
            if not options.no_shrink:
                print(f"    {shrunk(storm)}", flush=True)
    print(table(counts))
    missing = uncompared(storm.comparisons, counts) if done else ""
    if missing:
        print(f"never compared: {missing}")
    took_s = time.monotonic() - began
    print(f"{done} seeds from {options.begin}, {failed} failed, in {took_s:.0f} s", flush=True)
    return int(bool(failed or (missing and done >= AUDITED_SEEDS and not options.first)))


if __name__ == "__main__":
    sys.exit(main())
