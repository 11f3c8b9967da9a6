"""`kbroker transactions`, against a broker in another thread."""

import re
from typing import TYPE_CHECKING

import trio

from kbroker.common.network.transport import open_stream
from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.transactional import Producer
from tests.sim.simulator.broker import Caller

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.testing import Kafka

    from .conftest import Terminal


def play(served: Kafka, story: Callable[[Caller], Awaitable[None]]) -> None:
    async def run() -> None:
        host, _, port = served.bootstrap.rpartition(":")
        stream = await open_stream(host, int(port))
        try:
            await story(Caller(stream))
        finally:
            await stream.aclose()

    trio.run(run)


def test_transactions_are_listed_and_described(terminal: Terminal, served: Kafka) -> None:
    terminal.run("topics", "create", "ledger:2")

    async def begin(caller: Caller) -> None:
        producer = Producer(caller, "billing")
        assert await producer.init() is ErrorCode.NONE
        assert (await producer.send("ledger", b"1", index=1)).error_code == 0
        assert await Producer(caller, "idle").init() is ErrorCode.NONE

    play(served, begin)
    listed = terminal.run("transactions", "list", "--pattern", "(billing|idle)").splitlines()
    assert [re.split(r"  +", line)[0] for line in listed] == ["TRANSACTIONAL ID", "billing", "idle"]
    (ongoing,) = terminal.run_json("transactions", "list", "--state", "Ongoing")
    assert (ongoing["transactional_id"], ongoing["coordinator"]) == ("billing", 1)
    assert terminal.run_json("transactions", "list", "--open-for", "1h", "--state", "Ongoing") == []
    assert "no state 'Open'" in terminal.run("transactions", "list", "--state", "Open", status=1)
    (described,) = terminal.run_json("transactions", "describe", "billing")
    assert described["partitions"] == [{"topic": "ledger", "partition": 1}]
    assert described["state"] == "Ongoing"
    out = terminal.run("transactions", "describe", "billing", "idle")
    assert "billing: Ongoing\n" in out
    assert "  in ledger:1\n" in out
    assert "idle: Empty\n" in out
    error = terminal.run("transactions", "describe", "nobody", status=1)
    assert "There is no transactional id 'nobody'." in error
    # A transaction that its coordinator knows is not hanging, however old it is.
    hanging = ("transactions", "find-hanging", "ledger", "--older-than", "0s")
    assert terminal.run(*hanging) == "No transaction hangs.\n"


def test_a_hanging_transaction_is_found_and_aborted(terminal: Terminal, served: Kafka) -> None:
    terminal.run("topics", "create", "stuck")
    terminal.run(
        "configs", "set", "--broker-defaults", "transaction.partition.verification.enable=false"
    )

    async def leave_behind(caller: Caller) -> None:
        """Write transactional records that the coordinator does not know about."""
        producer = Producer(caller, "lost")
        await producer.init()
        assert (await producer.send("stuck", b"1", version=11)).error_code == 0

    play(served, leave_behind)
    terminal.run(
        "configs", "unset", "--broker-defaults", "transaction.partition.verification.enable"
    )
    # The record's timestamp is in 1970.
    hanging = ("transactions", "find-hanging", "stuck", "--older-than")
    assert terminal.run(*hanging, "30000d") == "No transaction hangs.\n"
    (found,) = terminal.run_json(*hanging, "0s")
    assert (found["topic"], found["partition"], found["start_offset"]) == ("stuck", 0, 0)
    assert found["transactional_id"] == "lost"
    error = terminal.run("transactions", "abort", "stuck:0", "--start-offset", "7", status=1)
    assert "No open transaction begins at offset 7 of stuck:0." in error
    assert "expected one partition" in terminal.run(
        "transactions", "abort", "stuck", "--start-offset", "0", status=1
    )
    out = terminal.run("transactions", "abort", "stuck:0", "--start-offset", "0")
    assert out == f"Aborted the transaction of producer {found['producer_id']} in stuck:0.\n"
    assert terminal.run_json("transactions", "find-hanging", "--older-than", "0s") == []
