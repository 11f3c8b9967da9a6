"""Uses the commands and the console with a broker of release 3.9, kbroker or Apache Kafka."""

import shlex
from functools import partial

from kbroker.client.cluster import connect
from kbroker.services.web.console.app import Console
from tests.kbroker.services.web.calls import call_of, open_numeric

AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
# Each command, in order, with a part of its output.
COMMANDS = (
    ("wait ready --brokers 1", ""),
    ("topics create orders:2:segment.bytes=200", "orders"),
    ("topics alter orders --partitions 3", "3"),
    ("topics describe orders", "segment.bytes=200"),
    ("produce orders --partition 0 --compression zstd", ""),
    ("topics offsets orders:0 --time max-timestamp", "orders"),
    ("consume orders --group readers --from-beginning --max 1", "typed"),
    ("wait group readers --lag 0", ""),
    ("groups list", "classic"),
    ("groups describe readers", "orders"),
    ("groups reset-offsets readers --topic orders --to-earliest --execute", "orders"),
    ("spread orders wide --partitions 6 --group readers --commit", ""),
    ("consume wide --from-beginning --until-end", "typed"),
    ("groups delete-offsets readers --topic orders:0", "orders"),
    ("groups delete readers", "readers"),
    ("topics delete-records orders:0 --all", "orders"),
    ("configs set --topic orders retention.ms=60000", ""),
    ("configs set --client-metrics watch interval.ms=5000", ""),
    ("configs describe --broker 1 --all", "message.downconversion.enable"),
    ("transactions list --state Ongoing --open-for 1m", ""),
    ("transactions find-hanging", ""),
    ("acls add --principal alice --producer --topic orders", "alice"),
    ("quotas set --user alice producer_byte_rate=1048576", ""),
    ("users set alice", "alice"),
    ("log-dirs describe orders", "orders"),
    ("cluster status", "1 serving"),
    ("cluster quorum", "1"),
    ("cluster features upgrade --release-version 3.9", "21 (3.9-IV0)"),
    ("cluster api-versions", "Produce"),
    ("cluster reassignments", ""),
    ("cluster elect-leaders --all --type preferred", ""),
    ("topics delete wide", "wide"),
)
LACKING = (
    ("transactions list --pattern x", "release of Kafka is too old for this request"),
    ("cluster unregister-controller 3", "Its release of Kafka lacks this feature"),
    ("configs list --type group", "release of Kafka cannot list group configs"),
)


def use_all_commands(run):
    """Check the commands. `run(words, typed, status)` returns the output or the error."""
    for command, part in COMMANDS:
        assert part in run(shlex.split(command), "typed\n", 0), command
    for command, part in LACKING:
        assert part in run(shlex.split(command), "", 1), command
    listed = [line.split() for line in run(["configs", "list"], "", 0).splitlines()]
    assert [each for each in listed[1:] if not each[1].startswith("__")] == [
        ["topic", "orders"],
        ["broker", "1"],
        ["broker-logger", "1"],
        ["client-metrics", "watch"],
    ]
    assert run(["configs", "list", "--type", "broker"], "", 0).split()[2:] == ["broker", "1"]


def use_the_console(host, port):
    call = partial(call_of, Console(partial(connect, [(host, port)], open_numeric)))
    assert [each["state"] for each in call("cluster")["nodes"]] == ["running"]
    for name in ("topics", "groups", "transactions", "acls", "users"):
        assert call(name)["warnings"] == [], name
    for name in ("topics.partitions", "topics.configs", "records"):
        assert call(name, topic="orders")["warnings"] == [], name
