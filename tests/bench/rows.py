"""The rows of the report: what is measured, in which unit, and what kbroker has to reach."""

from __future__ import annotations

import operator
from dataclasses import dataclass
from statistics import median
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

PEER = "apache"
OURS = "kbroker"
KFAKE = "kfake"


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """One figure. `limit` bounds kbroker's value, and `ratio` bounds kbroker's over the peer's."""

    name: str
    group: str  # what --rows selects
    title: str
    unit: str
    digits: int = 2
    limit: float | None = None
    ratio: float | None = None
    more_is_better: bool = False

    @property
    def target(self) -> str:
        sign = ">=" if self.more_is_better else "<="
        parts = []
        if self.limit is not None:
            parts.append(f"{sign} {self.limit:,g} {self.unit}")
        if self.ratio is not None:
            parts.append(f"{sign} {self.ratio:.3g} x")
        return ", ".join(parts)

    def met(self, ours: float, peer: float | None) -> bool | None:
        """Return whether the target is met, or None without a target or a peer to compare with."""
        if not self.is_bound:
            return None
        reached: Callable[[float, float], bool]
        reached = operator.ge if self.more_is_better else operator.le
        if self.limit is not None and not reached(ours, self.limit):
            return False
        if self.ratio is None:
            return True
        return None if not peer else reached(ours / peer, self.ratio)

    @property
    def is_bound(self) -> bool:
        """Return whether the row has a target."""
        return self.limit is not None or self.ratio is not None


_AT_LEAST_HALF = {"limit": 0.5, "more_is_better": True}


def _stall(name: str, request: str) -> tuple[Row, Row]:
    name = f"stalls.{name}"
    return (
        Row(
            name=name,
            group="stalls",
            title=f"{request}: longest ping",
            unit="ms",
            digits=1,
            limit=50,
        ),
        Row(
            name=f"{name}.response",
            group="stalls",
            title=f"{request}: response",
            unit="ms",
            digits=0,
        ),
    )


def _rate_and_cpu(
    group: str, name: str, title: str, *, rate: float | None = None, cpu: float | None = None
) -> tuple[Row, Row]:
    return (
        Row(
            name=f"{name}.rate",
            group=group,
            title=f"{title}: rate",
            unit="MB/s",
            digits=1,
            ratio=rate,
            more_is_better=True,
        ),
        Row(name=f"{name}.cpu", group=group, title=f"{title}: CPU", unit="s/GB", ratio=cpu),
    )


FLAT = 1.25  # end over beginning; two equal runs differ by this much


def _growth(group: str, title: str) -> tuple[Row, ...]:
    rows: list[Row] = []
    for what in ("append", "fetch"):
        rows += (
            Row(
                name=f"{group}.{what}",
                group=group,
                title=f"{what} a batch, {title}: growth",
                unit="x",
                limit=FLAT,
            ),
            Row(
                name=f"{group}.{what}.ms",
                group=group,
                title=f"{what} a batch, {title}",
                unit="ms",
                digits=3,
            ),
        )
    return tuple(rows)


def _p99(group: str, what: str, meanwhile: str) -> tuple[Row, Row]:
    title = f"{what} p99 while {meanwhile}"
    return (
        Row(name=f"{group}.{what}", group=group, title=f"{title}: growth", unit="x", limit=2),
        Row(name=f"{group}.{what}.ms", group=group, title=title, unit="ms", digits=3),
    )


def _requests(
    name: str,
    title: str,
    group: str,
    *,
    rate: float | None = None,
    ratio: float | None = None,
) -> tuple[Row, Row]:
    return (
        Row(
            name=f"requests.{name}.rate",
            group=group,
            title=title,
            unit="requests/s",
            digits=0,
            limit=rate,
            more_is_better=True,
        ),
        Row(
            name=f"requests.{name}.cpu",
            group=group,
            title=title,
            unit="requests/CPU-s",
            digits=0,
            ratio=ratio,
            more_is_better=True,
        ),
    )


def _transactions() -> tuple[Row, ...]:
    group, unit = "transactions", "transactions/s"
    title = "transactions of a record in each of two partitions"
    return (
        Row(
            name="transactions.first",
            group=group,
            title=f"{title}: the first 500",
            unit=unit,
            digits=0,
            ratio=2,
            more_is_better=True,
        ),
        Row(
            name="transactions.warm",
            group=group,
            title=f"{title}: warm",
            unit=unit,
            digits=0,
            ratio=1,
            more_is_better=True,
        ),
        *_rate_and_cpu(
            group, "transactions.within", "produce 1 KB in transactions of 100 ms", rate=1, cpu=0.5
        ),
        *_rate_and_cpu(group, "transactions.plain", "the same without transactions"),
    )


def _seconds(name: str, group: str, title: str, limit: float | None) -> Row:
    return Row(name=name, group=group, title=title, unit="s", limit=limit)


# MB and GB are powers of ten.
ROWS = (
    Row(
        name="start",
        group="start",
        title="start to ready",
        unit="s",
        limit=0.35,
        ratio=1 / 15,
        digits=3,
    ),
    Row(
        name="first-record",
        group="first-record",
        title="start until a record is acknowledged",
        unit="s",
        digits=3,
    ),
    Row(
        name="scripts", group="scripts", title="kafka-topics --list", unit="s", digits=3, ratio=0.25
    ),
    Row(name="rss.idle", group="start", title="resident, idle", unit="MB", digits=1, limit=45),
    Row(name="rss.used", group="rss", title="resident, after 2 GB", unit="MB", digits=1, limit=90),
    *_rate_and_cpu("produce", "produce.fresh", "produce 1 KB, first GB", rate=1.5, cpu=1 / 3),
    *_rate_and_cpu("produce", "produce.warm", "produce 1 KB, fourth GB", rate=1.0, cpu=0.6),
    *_rate_and_cpu("small", "small.fresh", "produce 100 B, fresh", rate=1.0, cpu=0.6),
    *_rate_and_cpu("small", "small.again", "produce 100 B, once more", rate=1.0, cpu=0.6),
    Row(
        name="batches",
        group="batches",
        title="100 B records in 64 KB batches",
        unit="k records/CPU-s",
        digits=0,
        limit=1000,
        more_is_better=True,
    ),
    *_rate_and_cpu("consume", "consume", "consume 1 GB, librdkafka", rate=1.0, cpu=0.5),
    Row(
        name="single.first",
        group="single",
        title="one at a time, acks=1: the first 1,000",
        unit="ms",
        digits=1,
        ratio=0.2,
    ),
    Row(
        name="single.p50",
        group="single",
        title="the same, warm: p50",
        unit="ms",
        digits=3,
        ratio=1.5,
    ),
    Row(
        name="single.p99",
        group="single",
        title="the same, warm: p99",
        unit="ms",
        digits=3,
        ratio=1.0,
    ),
    *_growth("growth-log", "10 GB of log"),
    *(
        Row(name=f"growth-log.{name}", group="growth-log", title=title, unit=unit, limit=limit)
        for name, title, unit, limit in (
            ("cached", "fetch a cached batch, 10 GB of log: growth", "x", FLAT),
            ("uncached", "fetch an uncached batch, 10 GB of log", "ms", None),
            ("resident", "10 GB of log: share in the page cache", "%", None),
        )
    ),
    *_growth("growth-partitions", "10,000 partitions"),
    *_growth("growth-connections", "5,000 connections"),
    _seconds("start-10k.clean", "start-10k", "start, 10,000 partitions: clean stop", 3),
    _seconds("start-10k.killed", "start-10k", "start, 10,000 partitions: kill -9", 4),
    Row(
        name="start-10k.stop",
        group="start-10k",
        title="stop, 10,000 partitions",
        unit="s",
        ratio=1 / 3,
    ),
    Row(
        name="start-10k.rss",
        group="start-10k",
        title="resident, 10,000 partitions",
        unit="MB",
        digits=0,
    ),
    _seconds("create-1000.each", "create-1000", "create 1,000 topics, one a request", 1.15),
    _seconds("create-1000.one", "create-1000", "create 1,000 topics, one request", 3),
    _seconds("group-100.join", "group-100", "rebalance 100 members: one more", 1),
    _seconds("group-100.leave", "group-100", "rebalance 100 members: one less", 1),
    *(
        Row(
            name=f"consumer-group.{name}",
            group="consumer-group",
            title=f"KIP-848, {title}",
            unit=unit,
            limit=limit,
            ratio=ratio,
        )
        for name, title, unit, limit, ratio in (
            ("time", "100 members: one joins, one leaves", "ms", None, 1),
            ("cpu", "100 members: one joins, one leaves: CPU", "ms", None, 0.5),
            ("idle-cpu", "1,000 idle members: CPU", "% of a core", 3, None),
            ("idle-rss", "1,000 idle members: added memory", "MB", 20, None),
            ("fixture", "a second consumer joins in the fixture", "s", 0.5, None),
        )
    ),
    Row(
        name="share.rate",
        group="share",
        title="10 share consumers, 1 KB records",
        unit="MB/s",
        ratio=1,
        more_is_better=True,
    ),
    Row(name="share.cpu", group="share", title="10 share consumers: CPU", unit="s/GB", ratio=0.5),
    Row(name="share.rss", group="share", title="10 share consumers: memory", unit="MB", limit=90),
    Row(
        name="share.growth",
        group="share",
        title="10 share consumers: memory after ten times the backlog",
        unit="x",
        limit=1.05,
    ),
    *_p99("cold", "append", "another reads cold data"),
    *_p99("cold", "fetch", "another reads cold data"),
    Row(
        name="cold.rate",
        group="cold",
        title="cold data read",
        unit="MB/s",
        digits=0,
    ),
    *_requests(
        "produce-1-50", "Produce, acks=1, 50 connections", "produce-50", rate=35_000, ratio=1.2
    ),
    *_requests("fetch-50", "Fetch, 50 connections", "fetch-50", rate=30_000, ratio=1),
    *_requests("advancing-50", "Fetch at advancing offsets, 50 connections", "fetch-50", ratio=1),
    *_requests("metadata-50", "Metadata of a topic, 50 connections", "metadata-50", ratio=1.5),
    *_transactions(),
    Row(name="cleaning.time", group="cleaning", title="clean 1 GB", unit="s", ratio=1),
    Row(name="cleaning.cpu", group="cleaning", title="clean 1 GB: CPU", unit="s", ratio=1),
    *_p99("cleaning", "append", "it is cleaned"),
    *_p99("cleaning", "fetch", "it is cleaned"),
    *_stall("transactions", "ListTransactions of 100,000 ids"),
    *_stall("producers", "DescribeProducers of 100,000 ids"),
    *_stall("groups", "DescribeGroups of 2,000 groups"),
    *_stall("metadata", "Metadata of 10,000 partitions"),
    *_rate_and_cpu("tls", "tls.produce", "produce 1 KB over TLS", rate=1, cpu=1),
    *_rate_and_cpu("tls", "tls.consume", "consume 1 KB over TLS", rate=1, cpu=1),
    Row(name="tls.rss", group="tls", title="resident, peak over TLS", unit="MB", limit=90),
    *(
        Row(
            name=f"acls.{api}",
            group="acls",
            title=f"{api} with 10,000 ACLs: CPU over none",
            unit="x",
            limit=1.05,
        )
        for api in ("produce", "fetch")
    ),
    Row(name="handshakes.time", group="handshakes", title="1,000 TLS handshakes", unit="s"),
    Row(
        name="handshakes.p99",
        group="handshakes",
        title="another client during the handshakes: p99",
        unit="ms",
        limit=50,
    ),
    Row(
        name="secure-fixture",
        group="secure-fixture",
        title="a fixture with secure=True",
        unit="s",
        limit=0.3,
    ),
    *(
        Row(
            name=f"metrics.{api}",
            group="metrics",
            title=f"{api} with --metrics: CPU over none",
            unit="x",
            limit=1.03,
        )
        for api in ("produce", "fetch")
    ),
    *(
        Row(name=f"console.{name}", group="console", title=title, unit=unit, digits=0, limit=limit)
        for name, title, unit, limit in (
            ("wide", "slowest console page, 10,000 partitions", "ms", 1000),
            ("large", "slowest console page, a 10 GB topic", "ms", 1000),
            ("tail", "memory growth while tailing 8 GB", "MB", 50),
        )
    ),
    *(
        Row(name=f"registry.{name}", group="registry", title=title, unit=unit, limit=limit)
        for name, title, unit, limit in (
            ("start", "start with --registry, more than without", "s", 0.5),
            ("memory", "memory with --registry, more than without", "MB", 40),
            ("lookup", "lookup by id, 10,000 schemas over 100", "x", 1.2),
        )
    ),
    *(
        Row(name=f"control.{name}", group="control", title=title, unit=unit, digits=1, limit=limit)
        for name, title, unit, limit in (
            ("fixture", "a fixture's start and stop", "ms", 40),
            ("reset", "reset, 10 topics and 10,000 records", "ms", 50),
            ("snapshot", "snapshot of the same", "ms", 50),
            ("restore", "restore of the same", "ms", 50),
            ("memory", "500 resets: more memory", "MB", 2),
            ("descriptors", "500 resets: more descriptors", "files", 0),
        )
    ),
    *(
        Row(name=f"check.{name}", group="check", title=title, unit="x", **target)
        for name, title, target in (
            ("produce", "produce 1 KB with --check, over without", _AT_LEAST_HALF),
            ("consume", "consume 1 KB with --check, over without", _AT_LEAST_HALF),
            ("keyed", "CPU for keyed 1 KB with --check, over without", {"limit": 2}),
            ("memory", "memory with --check, ten times the keys", {"limit": 1.1}),
        )
    ),
    *(
        Row(name=f"series.{name}", group="series", title=title, unit="ms", digits=1, **target)
        for name, title, target in (
            ("fixture", "setup and teardown in a series of tests", {"limit": 10}),
            ("cluster", "the same for a cluster", {"limit": 100}),
            ("librdkafka", "a whole test with librdkafka", {"ratio": 0.75}),
            ("aiokafka", "a whole test with aiokafka", {"ratio": 0.75}),
            ("kafka_python", "a whole test with kafka-python", {"ratio": 0.75}),
        )
    ),
    Row(
        name="fresh-test",
        group="fresh-test",
        title="a test with aiokafka on a fresh broker, without its start",
        unit="ms",
        digits=1,
    ),
)
GROUPS = tuple(dict.fromkeys(row.group for row in ROWS))

Samples = dict[str, dict[str, list[float]]]  # broker -> row name -> one value a round


def medians(samples: Mapping[str, Mapping[str, Sequence[float]]]) -> dict[str, dict[str, float]]:
    """Return the median over the rounds, by broker and row name."""
    return {
        broker: {name: median(values) for name, values in rows.items()}
        for broker, rows in samples.items()
    }


def table(samples: Mapping[str, Mapping[str, Sequence[float]]], rows: Sequence[Row] = ROWS) -> str:
    """Format the report in Markdown: each broker's median and range, the ratio, the target."""
    middle = medians(samples)
    brokers = list(samples)
    compared = PEER in brokers and OURS in brokers
    header = ["", "unit", *brokers, *(["ratio"] if compared else []), "target", "met"]
    lines = [header]
    for row in rows:
        if not any(row.name in middle[broker] for broker in brokers):
            continue
        cells = [row.title, row.unit]
        for broker in brokers:
            cells.append(_cell(row, samples[broker].get(row.name, ())))
        ours = middle.get(OURS, {}).get(row.name)
        peer = middle.get(PEER, {}).get(row.name)
        if compared:
            cells.append(f"{ours / peer:.2f}" if ours is not None and peer else "-")
        met = None if ours is None else row.met(ours, peer)
        cells += [row.target, {True: "yes", False: "**no**", None: ""}[met]]
        lines.append(cells)
    rule = ["---"] * len(header)
    return "\n".join("| " + " | ".join(line) + " |" for line in [lines[0], rule, *lines[1:]])


def _cell(row: Row, values: Sequence[float]) -> str:
    if not values:
        return "-"
    text = f"{median(values):,.{row.digits}f}"
    if len(values) > 1:
        text += f" ({min(values):,.{row.digits}f}-{max(values):,.{row.digits}f})"
    return text
