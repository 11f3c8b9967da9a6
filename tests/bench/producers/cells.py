"""Measures the brokers' CPU for each library, codec and record size, and sums up the ratios."""

import json
import subprocess
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import product
from random import Random
from statistics import median
from threading import Timer
from typing import TYPE_CHECKING, NamedTuple
from uuid import uuid4

from kbroker.compat.clients.records import CODECS
from kbroker.compat.kit import request_for
from kbroker.storage.record.batch import batches
from kbroker.storage.record.scanning import WHY_NOT_COMPILED
from kbroker.wire.messages.fetch import FetchResponse
from tests.bench import admin
from tests.bench.findings import Findings
from tests.bench.process_stats import cpu_s, jit_cpu_s
from tests.bench.rows import OURS, PEER
from tests.interop.foreign.environments import EnvironmentMissing
from tests.kit.unguarded import connect_unguarded

from .clients import CLIENTS

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.columns import Column
    from tests.bench.findings import Results
    from tests.bench.sizes import Sizes

    from .clients import Client

FETCH = 11  # version
SMALL_BYTES, LARGE_BYTES = 100, 50_000


class Values(NamedTuple):
    """A file with a record's value in each line."""

    path: Path
    records: int


class Cell(NamedTuple):
    client: Client
    codec: str
    size: str  # of the records: "small" or "large"

    def __str__(self) -> str:
        return f"{self.client.name}, codec {self.codec}, {self.size} records"


def compare(columns: list[Column], folder: Path, sizes: Sizes) -> Results:
    """Print every cell, and yield their summary. Raises ValueError without both brokers."""
    if not {OURS, PEER} <= {each.name for each in columns}:
        raise ValueError(f"this part has only ratios, so it needs both {OURS} and {PEER}")
    inputs = {
        "small": _write_values(folder / "small", sizes.codec_small_records, SMALL_BYTES),
        "large": _write_values(folder / "large", sizes.codec_large_records, LARGE_BYTES),
    }
    commands, not_run = _build_clients()
    if not commands:
        raise ValueError(f"no client can run: {'; '.join(not_run)}")
    with ExitStack() as running:
        brokers = {each.name: each.new(folder / f"broker-{n}") for n, each in enumerate(columns)}
        for broker in brokers.values():
            running.callback(broker.kill)
            broker.start()
        run = partial(_run_cells, brokers, commands, inputs)
        ratios: dict[Cell, float] = {}
        for client in commands:
            cells = [Cell(client, codec, size) for codec, size in product(client.codecs, inputs)]
            warm_ups = cells[:1] if ratios else cells * sizes.codec_warm_ups
            ratios.update(zip(cells, run(warm_ups, cells), strict=True))
        yield from summarize(ratios, lambda cell, runs: run([cell], [cell] * runs), sizes)
    yield OURS, Findings(notes=_caveats(not_run))


def summarize(
    ratios: dict[Cell, float], repeat: Callable[[Cell, int], list[float]], sizes: Sizes
) -> Results:
    """Yield the median of the cells' first runs, and each repeated run of the worst cell.

    A first run is so short that the highest ratios are often noise. So they only select the cells
    to repeat, and are left out of those cells' medians.
    """
    candidates = sorted(ratios, key=ratios.__getitem__)[-sizes.codec_candidates :]
    repeated = {cell: repeat(cell, sizes.codec_repeats) for cell in candidates}
    worst = max(repeated, key=lambda cell: median(repeated[cell]))
    for ratio in repeated[worst]:
        yield OURS, Findings({"producers.worst": ratio})
    note = f"There are {len(ratios)} cells, and the worst of the repeated ones is {worst}."
    yield OURS, Findings({"producers.median": median(ratios.values())}, notes=[note])


def _run_cells(
    brokers: dict[str, BrokerProcess],
    commands: dict[Client, list[str | Path]],
    inputs: dict[str, Values],
    warm_ups: Sequence[Cell],
    cells: Sequence[Cell],
) -> list[float]:
    """Run cells of one client in one process. Print and return the ratio of each of `cells`."""
    ratios = []
    with _program(commands[cells[0].client]) as measure:
        for cell, broker in product(warm_ups, brokers.values()):
            measure(broker, cell.codec, inputs[cell.size])
        for cell in cells:
            values = inputs[cell.size]
            used_s = {name: measure(each, cell.codec, values) for name, each in brokers.items()}
            ratios.append(used_s[OURS] / used_s[PEER])
            shown = ", ".join(f"{name} {each:.3f} CPU-s" for name, each in used_s.items())
            print(f"{cell}: {shown}, ratio {ratios[-1]:.2f}", flush=True)
    return ratios


def _caveats(not_run: list[str]) -> list[str]:
    notes = []
    if not_run:
        notes.append(f"Not run: {'; '.join(not_run)}.")
    if WHY_NOT_COMPILED:
        notes.append(f"kbroker ran without its compiled scanner: {WHY_NOT_COMPILED}.")
    return notes


def _build_clients() -> tuple[dict[Client, list[str | Path]], list[str]]:
    """Return the command of each client that can run here, and describe what cannot."""
    commands, not_run = {}, []
    for client in CLIENTS:
        try:
            commands[client] = client.build()
        except EnvironmentMissing as error:
            not_run.append(f"{client.name} ({error})")
            continue
        if lacking := [each for each in CODECS if each not in client.codecs]:
            not_run.append(f"{client.name} with {', '.join(lacking)} (not built in)")
    return commands, not_run


def _write_values(path: Path, records: int, value_bytes: int) -> Values:
    """Write JSON arrays of about `value_bytes` whose items differ, as real ones would."""
    rng = Random(0)

    def item() -> dict[str, object]:
        order = {"order": rng.randbytes(12).hex(), "customer": f"user-{rng.randrange(10**6)}"}
        return order | {"state": rng.choice(["open", "paid"]), "cents": rng.randrange(10**5)}

    values = ([item() for _ in range(value_bytes // SMALL_BYTES)] for _ in range(records))
    path.write_text("\n".join(map(json.dumps, values)), "utf-8")
    return Values(path, records)


@contextmanager
def _program(command: list[str | Path]) -> Iterator[Callable[[BrokerProcess, str, Values], float]]:
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            yield partial(_measure, process)
        finally:
            process.kill()


def _measure(
    program: subprocess.Popen[str], broker: BrokerProcess, codec: str, values: Values
) -> float:
    """Return the broker's CPU seconds for storing the values, without those of a JVM's compiler."""
    topic = f"bench-{uuid4().hex}"
    admin.create_topics(broker, {topic: 1}, a_request=1)
    admin.produce_to_all(broker, {topic: 1})  # so that the creation of its files is not measured
    before_s = cpu_s(broker.pid) - jit_cpu_s(broker.pid)
    print(broker.bootstrap, topic, codec, values.path, sep="\t", file=program.stdin, flush=True)
    timeout = Timer(admin.TIMEOUT_S, program.kill)
    timeout.start()
    try:
        if program.stdout.readline() != "done\n":
            raise ValueError(f"{program.args} failed or hung with {codec} on {broker.name}")
    finally:
        timeout.cancel()
    used_s = cpu_s(broker.pid) - jit_cpu_s(broker.pid) - before_s
    _check_stored(broker, topic, codec, values.records)
    return used_s


def _check_stored(broker: BrokerProcess, topic: str, codec: str, records: int) -> None:
    """Raise ValueError if records are missing, or if the client silently left out the codec."""
    with connect_unguarded(broker.host, broker.port, admin.TIMEOUT_S) as client:
        response = client.ask(request_for.fetch(topic, 1), FETCH, FetchResponse)
    (partition,) = response.responses[0].partitions
    first_batches = batches(memoryview(partition.records), partial_tail=True)
    codecs = {header.codec.name.lower() for header, _ in first_batches}
    stored = partition.high_watermark - 1
    if stored != records or codec not in codecs:
        raise ValueError(
            f"{broker.name} has {stored} records in {codecs}, not {records} in {codec}"
        )
