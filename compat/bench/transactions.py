"""Transactions: their rate, their CPU cost, read_committed, and a start with many producers."""

from __future__ import annotations

import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from operator import attrgetter
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, TypeVar

from compat import apache
from compat.bench import admin, load
from compat.bench.findings import Findings
from compat.raw import RawClient
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
)
from kbroker.wire.messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
)
from kbroker.wire.messages.end_txn import EndTxnRequest, EndTxnResponse
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from tests.kit.waiting import attempts

if TYPE_CHECKING:
    from collections.abc import Callable

    from compat.bench.sizes import Sizes
    from compat.brokers import BrokerProcess
    from kbroker.wire.message import Message

ResponseT = TypeVar("ResponseT", bound="Message")

SETTLE_S = 2.0
PROGRAM = Path(__file__).parent / "java" / "Transactions.java"
TIMEOUT_S = 900
PAIRS = 15  # of readers: single ones differ by a tenth
ISOLATIONS = ("read_committed", "read_uncommitted")
TOPIC = "bench-transactions"
DURATION_MS = "100"
CONNECTIONS = 8
DESCRIBED = 1000  # ids that are checked after a start, across all coordinators
FIND, INIT, ADD, END, DESCRIBE = 2, 3, 2, 2, 0  # versions
TRANSACTION = 1  # type of coordinator
_FOR_A_WHILE = (
    *(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.COORDINATOR_NOT_AVAILABLE),
    *(ErrorCode.NOT_COORDINATOR, ErrorCode.CONCURRENT_TRANSACTIONS),
)


def transactions(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Measure small transactions of one producer, large ones of 1 KB records, and their reads."""
    time.sleep(SETTLE_S)
    admin.create_topics(broker, {TOPIC: 2}, a_request=1)
    admin.await_leaders(broker, {TOPIC: 2})
    first, measured = sizes.transactions_first, sizes.transactions
    first_s, measured_s = _small(broker, first, measured)
    found = Findings(
        {"transactions.first": first / first_s, "transactions.warm": measured / measured_s}
    )
    name = f"{TOPIC}-1k"
    load.create_topic(broker, name)
    records = sizes.gb // 1000
    plain = load.producer_perf(broker, name, records, 1000, acks="all")
    within = load.producer_perf(
        broker,
        name,
        records,
        1000,
        acks="all",
        transactional_id="bench-1k",
        transaction_duration_ms=DURATION_MS,
    )
    for kind, work in (("plain", plain), ("within", within)):
        found.values[f"transactions.{kind}.rate"] = work.mb_per_s
        found.values[f"transactions.{kind}.cpu"] = work.cpu_s_per_gb
    found.values["transactions.committed"] = _committed(broker, name, records)
    return found


def _small(broker: BrokerProcess, first: int, measured: int) -> tuple[float, float]:
    with tempfile.TemporaryDirectory() as folder:
        classes = apache.compile_java([PROGRAM], Path(folder))
        counts = (str(first), str(measured), str(measured))
        command = apache.java_command(
            "Transactions", broker.bootstrap, TOPIC, *counts, classes=classes
        )
        done = subprocess.run(
            command, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT_S, check=True
        )
    first_s, measured_s = map(float, done.stdout.split())
    return first_s, measured_s


def _committed(broker: BrokerProcess, topic: str, records: int) -> float:
    """Return the consume rate with read_committed, relative to read_uncommitted."""
    ratios = []
    for number in range(PAIRS):
        rates = {}
        for isolation in ISOLATIONS if number % 2 else reversed(ISOLATIONS):
            rates[isolation] = load.consume(broker, topic, 1, records, isolation).mb_per_s
        ratios.append(rates["read_committed"] / rates["read_uncommitted"])
    return median(ratios)


def start(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Time a start after a clean stop, until every transactional id is known again."""
    admin.create_topics(broker, {TOPIC: 1}, a_request=1)
    admin.await_leaders(broker, {TOPIC: 1})
    ended = [f"ended-{number}" for number in range(sizes.ended_ids)]
    begun = [f"open-{number}" for number in range(sizes.ended_ids // 10)]
    with RawClient(broker.host, broker.port, TIMEOUT_S) as client:
        find = FindCoordinatorRequest(key="bench", key_type=TRANSACTION)
        _insist(client, find, FIND, FindCoordinatorResponse)
    with ThreadPoolExecutor(CONNECTIONS) as pool:
        for names, ends in ((ended, True), (begun, False)):
            parts = [names[i::CONNECTIONS] for i in range(CONNECTIONS)]
            list(pool.map(partial(_begin, broker, ends=ends), parts))
    broker.stop()
    began = time.monotonic()
    broker.start()
    names = [*ended, *begun]
    _await_known(broker, names[:: max(len(names) // DESCRIBED, 1)])
    return Findings({"start-ids": time.monotonic() - began})


def _begin(broker: BrokerProcess, names: list[str], *, ends: bool) -> None:
    """Begin a transaction with one partition for each id, and commit it if `ends`."""
    topics = [AddPartitionsToTxnTopic(name=TOPIC, partitions=[0])]
    with RawClient(broker.host, broker.port, TIMEOUT_S) as client:
        for name in names:
            init = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=900_000)
            given = _insist(client, init, INIT, InitProducerIdResponse)
            add = AddPartitionsToTxnRequest(
                v3_and_below_transactional_id=name,
                v3_and_below_producer_id=given.producer_id,
                v3_and_below_producer_epoch=given.producer_epoch,
                v3_and_below_topics=topics,
            )
            _insist(client, add, ADD, AddPartitionsToTxnResponse, _code_of_partition)
            if ends:
                end = EndTxnRequest(
                    transactional_id=name,
                    producer_id=given.producer_id,
                    producer_epoch=given.producer_epoch,
                    committed=True,
                )
                _insist(client, end, END, EndTxnResponse)


def _await_known(broker: BrokerProcess, names: list[str]) -> None:
    request = DescribeTransactionsRequest(transactional_ids=names)
    with RawClient(broker.host, broker.port, TIMEOUT_S) as client:
        _insist(client, request, DESCRIBE, DescribeTransactionsResponse, _code_of_states)


def _code_of_partition(response: AddPartitionsToTxnResponse) -> int:
    (topic,) = response.results_by_topic_v3_and_below
    return topic.results_by_partition[0].partition_error_code


def _code_of_states(response: DescribeTransactionsResponse) -> int:
    return next((each.error_code for each in response.transaction_states if each.error_code), 0)


def _insist(
    client: RawClient,
    request: Message,
    version: int,
    response_class: type[ResponseT],
    code_of: Callable[[ResponseT], int] = attrgetter("error_code"),
) -> ResponseT:
    """Retry a request until it succeeds. Raises ValueError for a non-retriable error."""
    code = ErrorCode.NONE
    for _ in attempts(
        lambda: f"a transaction is held up: {ErrorCode(code).name}", interval_s=admin.POLL_S
    ):
        if not (code := code_of(response := client.ask(request, version, response_class))):
            break
        if code not in _FOR_A_WHILE:
            raise ValueError(f"a transaction was refused: {ErrorCode(code).name}")
    return response
