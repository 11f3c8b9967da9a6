"""The benchmarks themselves: their rows can be measured, and written to the page."""

import os
import re
import shutil
import signal
import subprocess
import sys
from contextlib import nullcontext
from functools import partial
from itertools import cycle
from typing import NamedTuple

import pytest

from kbroker.compat.brokers import REPOSITORY, Kbroker
from tests.bench import __main__ as command
from tests.bench import admin, clusters, columns, exchanges, load, page, process_stats
from tests.bench.exchanges import Client, Round
from tests.bench.findings import Findings, distribution, percentile
from tests.bench.parts import CONTRIBUTORS_PAGE, GROUPS, PARTS, USERS_PAGE
from tests.bench.producers import cells
from tests.bench.rows import KFAKE, OURS, OURS_WITH_JIT, PEER, missed_targets, table
from tests.bench.scenarios import COMPARISONS, SCENARIOS, Scenario, start
from tests.bench.sizes import QUICK, Sizes
from tests.bench.workloads import WORKLOADS
from tests.interop.foreign.environments import find_python

VERSIONS = {OURS: "kbroker 9.9", PEER: "Apache Kafka 8.8", KFAKE: "kfake 7.7"}
NEED_MORE_THAN_KBROKER = {"image", "libraries", "producers"}
PAGES = (USERS_PAGE, CONTRIBUTORS_PAGE)
POINTS = [(1.0, 20.0), (50.0, 30.0)]
SERIES = {
    "throughput": {"latency": POINTS, "memory": POINTS},
    "growth": {"growth-log.append": POINTS, "growth-log.fetch": POINTS},
}


@pytest.fixture
def copied_pages(tmp_path):
    """Return a folder with both pages, at their paths in the repository."""
    for name in PAGES:
        (tmp_path / name).parent.mkdir(parents=True)
        shutil.copy(REPOSITORY / name, tmp_path / name)
    return tmp_path


@pytest.fixture
def running_broker(tmp_path):
    broker = Kbroker(tmp_path, {"group.initial.rebalance.delay.ms": "0"})
    broker.start()
    yield broker
    broker.wipe()


def test_every_group_of_benchmark_rows_has_a_scenario():
    assert frozenset(COMPARISONS).union(*(each.groups for each in SCENARIOS)) == GROUPS


def test_a_table_has_medians_ranges_and_ratios_and_missed_targets_are_named():
    rows = [*PARTS["start"].rows, *PARTS["throughput"].rows]
    samples = {
        OURS: {"start": [0.2, 0.2, 9.0], "idle": [60.0], "consume.rate": [5.0]},
        PEER: {"start": [4.0], "consume.rate": [10.0]},
        KFAKE: {"cold.rate": [1.0]},
    }
    assert table(samples, rows).splitlines() == [
        "| measurement | runs | kbroker | Apache Kafka | ratio |",
        "|---|---|---|---|---|",
        "| start to ready | 3 | 0.20 s (0.20 to 9.00) | 4.00 s | 0.05 |",
        "| memory, idle | 1 | 60 MB |  |  |",
        "| consume 1 GB | 1 | 5.0 MB/s | 10.0 MB/s | 0.50 |",
    ]
    assert missed_targets(samples, rows) == [
        "memory, idle: 60 MB, and the target is 45",
        "consume 1 GB: 0.5 times Apache Kafka's, and the target is 1",
    ]
    assert missed_targets(samples | {OURS: {"consume.rate": [0.0]}}, rows)
    with_jit = samples | {OURS_WITH_JIT: {"consume.rate": [8.0]}}
    header, *_, last = table(with_jit, rows).splitlines()
    assert header.endswith("| kbroker with JIT | ratio | ratio with JIT |")
    assert last == "| consume 1 GB | 1 | 5.0 MB/s | 10.0 MB/s | 8.0 MB/s | 0.50 | 0.80 |"


@pytest.mark.parametrize("path", PAGES)
def test_a_page_has_a_setup_and_the_tables_of_only_its_own_parts(path):
    marked = re.findall(r"<!-- (\w+) -->", (REPOSITORY / path).read_text())
    own = [name for name, part in PARTS.items() if part.page == path]
    assert sorted(marked) == sorted(["setup", *own])


@pytest.mark.parametrize("name", PARTS)
def test_a_part_replaces_only_its_own_table_and_plots(name, copied_pages):
    copied_page = copied_pages / PARTS[name].page
    before = copied_page.read_text()
    measured = page.Measured(VERSIONS)
    for column in (OURS, PEER):
        values = {row.name: 7.0 for row in PARTS[name].rows}
        measured.add(column, Findings(values, SERIES.get(name, {}), ["A note."]))
    page.write(copied_pages, name, measured)
    (other,) = set(PAGES) - {PARTS[name].page}
    assert (copied_pages / other).read_text() == (REPOSITORY / other).read_text()
    assert not (copied_pages / "tests/bench/plots").exists()
    head, rest = copied_page.read_text().split(f"<!-- {name} -->")
    content, tail = rest.split(f"<!-- /{name} -->")
    assert before.startswith(f"{head}<!-- {name} -->")
    assert before.endswith(f"<!-- /{name} -->{tail}")
    assert content.count("\n| ") == 1 + sum(each.is_on_page for each in PARTS[name].rows)
    assert f"{PARTS[name].method} A note." in " ".join(content.split())
    assert "with kbroker 9.9, Apache Kafka 8.8" in " ".join(content.split())
    plots = {each.stem: each.read_text() for each in copied_pages.glob("docs/plots/*")}
    expected = {"throughput": {"throughput", "latency", "memory"}, "growth": {"growth"}}
    assert plots.keys() == expected.get(name, set())
    assert all("kbroker 9.9" in each for each in plots.values())


@pytest.mark.parametrize(
    ("listed", "ending"),
    [
        (["May 1", "kbroker 9.9", "Apache Kafka 8.8", "a laptop"], ""),
        (["May 2", "kbroker 9.9", "Apache Kafka 8.8", "a laptop"], ", measured on May 1"),
        (["May 1", "kbroker 9.9.1", "Apache Kafka 8.8", "a laptop"], ", measured with kbroker 9.9"),
        (["May 1", "kbroker 9.9", "Apache Kafka 8.8", "a server"], ", measured on a laptop"),
    ],
)
@pytest.mark.parametrize("name", ["start", "rolls"])  # one on each page
def test_a_caption_names_only_what_the_setup_of_its_page_does_not_list(
    name, listed, ending, copied_pages, monkeypatch
):
    monkeypatch.setattr(page, "_machine", lambda: "a laptop")
    monkeypatch.setattr(page, "_today", lambda: "May 1")
    setup = "".join(f"- {each}\n" for each in listed)
    path = copied_pages / PARTS[name].page
    path.write_text(f"<!-- setup -->\n{setup}<!-- /setup -->\n<!-- {name} --><!-- /{name} -->")
    row = PARTS[name].rows[0].name
    page.write(copied_pages, name, page.Measured(VERSIONS, {OURS: {row: [1]}, PEER: {row: [2]}}))
    caption = " ".join(path.read_text().split())
    assert caption.endswith(f"Part `{name}`{ending}. <!-- /{name} -->")


def test_one_start_gives_the_times_until_ready_and_until_a_record_is_acknowledged(tmp_path):
    broker = Kbroker(tmp_path)
    try:
        values = start(broker, QUICK, frozenset({"start"})).values
    finally:
        broker.wipe()
    assert 0 < values["start"] < values["start.first-record"]


@pytest.mark.parametrize("first_values", [None, {}])  # it raises, or lacks its rows
def test_a_part_that_fails_keeps_its_table_and_the_next_one_is_written(
    first_values, copied_pages, monkeypatch, capsys
):
    def run(_broker, _sizes, groups):
        made_up = {row.name: 7.0 for row in PARTS["checker"].rows}
        return Findings(dict(first_values if "stalls" in groups else made_up))

    scenarios = [Scenario(PARTS[name].groups, run, 2, True) for name in ("stalls", "checker")]
    column = columns.kbroker()._replace(prepare=lambda: "kbroker 9.9 (Python)")
    monkeypatch.setattr(command, "SCENARIOS", scenarios)
    monkeypatch.setattr(command, "REPOSITORY", copied_pages)
    monkeypatch.setattr(command, "_columns", lambda _: [column])
    monkeypatch.setattr(command, "wait_until_quiet", lambda: None)
    monkeypatch.setattr(sys, "argv", ["bench", "--write", "stalls", "checker"])
    copied_page = copied_pages / CONTRIBUTORS_PAGE
    before = copied_page.read_text()
    with pytest.raises(SystemExit, match="run pip install"):  # the page would name a wrong version
        command.main()
    monkeypatch.setattr(command, "VERSION", "9.9")
    assert command.main() == 1
    assert capsys.readouterr().err.endswith("failed: stalls\n")
    head, rest = copied_page.read_text().split("<!-- checker -->")
    assert before.startswith(f"{head}<!-- checker -->")
    tail = rest.split("<!-- /checker -->")[1]
    assert "<!-- stalls -->" in tail
    assert before.endswith(f"<!-- /checker -->{tail}")
    assert "| time to produce | 2 | 7.00 x (7.00 to 7.00) |" in rest


@pytest.mark.parametrize("words", ["--write --quick", "--write --rows start", "x", "--rows x"])
def test_unknown_names_and_a_page_of_partial_measurements_are_refused(words, monkeypatch):
    monkeypatch.setattr(sys, "argv", ["bench", *words.split()])
    with pytest.raises(SystemExit, match="2"):
        command.main()


def test_a_busy_machine_is_refused(monkeypatch):
    monkeypatch.setattr(process_stats, "_busy_s", iter(range(1000)).__next__)
    monkeypatch.setattr(process_stats.time, "sleep", lambda _: None)
    with pytest.raises(TimeoutError, match=r"1\.0 cores busy"):
        process_stats.wait_until_quiet()


class ScriptedClient(nullcontext):
    """A client of a `ScriptedBroker`."""

    def __init__(self, broker, *_):
        super().__init__(self)
        self._rate, self._shares = broker.rate, cycle(broker.client_shares)

    def pin(self):
        pass

    def round(self, _seconds):
        return Round(self._rate, self._rate, next(self._shares), 1, 1, 0)


class ScriptedBroker(NamedTuple):
    rate: float
    client_shares: tuple[float, ...]  # of a core, in successive rounds
    pid: int = os.getpid()


def test_a_figure_is_refused_only_if_a_client_was_the_limit_in_most_rounds(monkeypatch):
    monkeypatch.setattr(exchanges, "Client", ScriptedClient)
    alone = partial(exchanges.small_requests, sizes=Sizes(), groups={WORKLOADS[0].name})
    paired = partial(exchanges.cpu_ratios, sizes=Sizes(), group="feature")
    fast, slow = (ScriptedBroker(rate, (1.0, 0.3, 0.3)) for rate in (6, 3))
    limited = ScriptedBroker(6, (0.3, 1.0, 1.0))

    assert set(alone(fast).values.values()) == {6}
    assert set(paired(fast, slow).values.values()) == {2}
    for measure, *brokers in [(alone, limited), (paired, limited, slow), (paired, fast, limited)]:
        with pytest.raises(ValueError, match="the client was the limit"):
            measure(*brokers)


def test_latency_percentiles_are_computed_from_the_sorted_samples() -> None:
    times = [float(n) for n in range(1000, 0, -1)]
    assert percentile(times, 50) == 501
    assert percentile(times, 99.99) == 1000
    assert dict(distribution(times))[99] == 991


@pytest.mark.parametrize(("compiling_runs", "expected"), [(0, 4), (5, 8), (20, 10)])
def test_a_cluster_warms_up_until_it_stops_compiling_within_limits(compiling_runs, expected):
    runs = (load.Work(1, 1, 1, 1, 0.5 * (number < compiling_runs)) for number in range(20))
    assert len(clusters.warm_up(runs.__next__, 4, 10)) == expected


@pytest.mark.slow
def test_a_run_with_a_refused_record_gives_no_figure(running_broker):
    with load.producer(running_broker) as produce:
        assert produce("t", 10, 100).mb_per_s > 0
        with pytest.raises(ValueError, match="the producer failed"):
            produce("t", 1, 2_000_000)


@pytest.mark.slow
def test_a_pipelined_run_counts_only_what_is_acknowledged_within_its_limit(running_broker):
    admin.create_topics(running_broker, {"t": 1}, a_request=1)
    assert load.pipeline_all(running_broker, "single", "t", 20).acknowledged == 20
    assert load.pipeline_all(running_broker, "commit", "t", 20).acknowledged == 20
    assert load.pipeline(running_broker, "commit", "t", 21, 0.2).acknowledged <= 20
    assert load.pipeline(running_broker, "paced", "t", 10**6, 0.2).per_s <= 1_010
    with pytest.raises(ValueError, match="_UNKNOWN_PARTITION"):
        load.pipeline_all(running_broker, "each-partition", "t", 2)


def collected(results):
    measured = page.Measured(VERSIONS)
    for column, found in results:
        measured.add(column, found)
    return measured


def test_a_cell_that_is_costly_only_in_its_first_run_is_not_the_worst():
    first = {"lucky": 0.1, "cheap": 0.3, "plain": 0.7, "costly": 1.2, "unlucky": 2.4}
    later = {"costly": [1.1, 1.3, 0.2], "unlucky": [0.5, 3.0, 0.5]}
    sizes = Sizes(codec_candidates=2, codec_repeats=3)
    measured = collected(cells.summarize(first, lambda cell, _runs: later[cell], sizes))
    assert table(measured.samples, PARTS["producers"].rows).splitlines()[2:] == [
        "| CPU over Apache Kafka's: the median cell | 1 | 0.70 x |",
        "| the worst cell | 3 | 1.10 x (0.20 to 1.30) |",
    ]
    assert measured.notes == ["There are 5 cells, and the worst of the repeated ones is costly."]


@pytest.mark.parametrize(("count", "expected"), [(152, [149, 150, 151]), (2, [0, 1])])
def test_only_the_costliest_cells_are_repeated_and_each_only_once(count, expected):
    calls = []

    def repeat(cell, runs):
        calls.append((cell, runs))
        return [1.0] * runs

    collected(cells.summarize({n: n / 100 for n in reversed(range(count))}, repeat, Sizes()))
    assert calls == [(cell, 5) for cell in expected]


def test_kafka_python_gets_no_lz4_cell_without_the_package_lz4():
    code = (
        "import sys; sys.modules['lz4'] = None\n"
        "from tests.bench.producers.clients import CLIENTS\n"
        "print(*next(each.codecs for each in CLIENTS if each.name == 'kafka-python'))"
    )
    codecs = subprocess.check_output([sys.executable, "-c", code], cwd=REPOSITORY, text=True)
    assert codecs.split() == ["none", "gzip", "snappy", "zstd"]


@pytest.mark.slow
def test_the_producers_part_names_its_worst_cell_and_what_it_did_not_run(tmp_path, monkeypatch):
    (client,) = (each for each in cells.CLIENTS if each.name == "aiokafka")
    missing = client._replace(name="ancient", build=lambda: [find_python("1.0")])
    monkeypatch.setattr(cells, "CLIENTS", [client._replace(codecs=("lz4",)), missing])
    brokers = [columns.kbroker(), columns.kbroker()._replace(name=PEER)]
    measured = collected(cells.compare(brokers, tmp_path, QUICK))
    runs = [len(measured.samples[OURS][row.name]) for row in PARTS["producers"].rows]
    assert runs == [1, QUICK.codec_repeats]
    worst, not_run = measured.notes[:2]
    assert worst.startswith("There are 2 cells, and the worst of the repeated ones is aiokafka, ")
    assert ", codec lz4, " in worst
    assert "aiokafka with none, gzip, snappy, zstd (not built in); ancient (needs" in not_run


def test_every_small_request_workload_completes_requests(running_broker):
    for workload in WORKLOADS:
        with Client(running_broker, workload, f"t-{workload.name}") as client:
            assert client.round(0.1).exchanges_per_s > 0


@pytest.mark.full
@pytest.mark.parametrize("name", sorted(PARTS.keys() - NEED_MORE_THAN_KBROKER))
def test_a_quick_run_measures_every_row_of_a_part(name, tmp_path):
    options = ["--quick", "--only", "kbroker", "--folder", str(tmp_path), name]
    with subprocess.Popen([sys.executable, "-m", "tests.bench", *options], cwd=REPOSITORY) as run:
        try:
            assert run.wait(timeout=900) == 0
        finally:
            run.send_signal(signal.SIGINT)  # SIGKILL would leave its broker running
