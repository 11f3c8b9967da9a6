"""For random histories of tests on a shared broker, each number and mark of a report is true.

The truth comes from the logs, the committed offsets and the responses that the clients have got.
"""

import random
import re
from collections import defaultdict
from itertools import count

import pytest

from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.storage.record import any_format
from tests.kbroker.harness.control.clients import ask, missing

from .failed_tests import SMALL, begin_test, load_coordinator, report

PLACES = [("t", 0), ("t", 1), ("retry", 0), ("prices", 0)]
TOPICS = ["t:2", "retry:1", "prices:1:cleanup.policy=compact"]
STEPS = 60
COUNTS = (
    r"(\d+) records?(?: in this test)?(?:, (\d+) aborted)?(?:, (\d+) held back)?"
    r"(?:, and (\d+) from before it)?"
)
READER = r"(\w+) fetched (at least )?(\d+) records?(?:, (?:at least )?(\d+) of them from before)?"


class World:
    """Tests and their clients. Each record has a value of its own."""

    def __init__(self, kafka, monkeypatch, seed):
        self.kafka, self.monkeypatch, self.random = kafka, monkeypatch, random.Random(seed)
        self.numbers = count()
        self.own, self.aborted = set(), set()
        self.open = {}  # the topic and the values of each transaction
        self.fetched = defaultdict(set)  # in this test, by client
        self.is_rewritten = False  # in this test, so that a report may have to say less

    def step(self):
        weights = {self.fetch: 12, self.write: 7, self.transact: 5, self.commit: 5, self.end: 2}
        weights |= {self.begin: 3, self.rewrite: 2}
        (action,) = self.random.choices(list(weights), list(weights.values()))
        action(*self.random.choice(PLACES))

    def values(self):
        values = [b"v%d" % next(self.numbers) for _ in range(self.random.randint(1, 3))]
        self.own.update(values)
        return values

    def begin(self, *_):
        begin_test(self.monkeypatch)
        self.own, self.fetched = set(), defaultdict(set)
        self.is_rewritten = False

    def write(self, topic, index):
        content = batch(*self.values(), key=self.random.choice([b"a", b"b"]))
        ask(self.kafka, request_for.produce(topic, content, partition=index), 12)

    def transact(self, topic, index):
        values, end = self.values(), self.random.choice(["commit", "abort", "open"])
        entry = {"transaction": end}
        entry["records"] = [{"key": "c", "value": each, "partition": index} for each in values]
        if end == "open":
            entry["id"] = str(next(self.numbers))
            self.open[entry["id"]] = topic, values
        self.aborted.update(values if end == "abort" else ())
        self.kafka.produce(topic, [entry])

    def end(self, *_):
        if self.open:
            topic, values = self.open.pop(name := self.random.choice(list(self.open)))
            end = self.random.choice(["commit", "abort"])
            self.aborted.update(values if end == "abort" else ())
            self.kafka.produce(topic, [{"transaction": end, "id": name}])

    def offset(self, topic, index, timestamp):
        response = ask(self.kafka, request_for.list_offset(topic, timestamp, partition=index), 6)
        return response.topics[0].partitions[0].offset

    def any_offset(self, topic, index):
        return self.random.randint(self.offset(topic, index, -2), self.offset(topic, index, -1))

    def fetch(self, topic, index):
        client, level = self.random.choice([("careful", 1), ("eager", 0)])
        offset, size = self.any_offset(topic, index), self.random.choice([1, 200, 10_000])
        request = request_for.fetch(
            topic, offset, partition=index, partition_max_bytes=size, isolation_level=level
        )
        (part,) = ask(self.kafka, request, 12, client_id=client).responses[0].partitions
        assert not part.error_code
        for header, each in any_format.batches(memoryview(part.records), partial_tail=True):
            records = () if header.is_control else any_format.records(each, header)
            got = {bytes(each.value) for each in records if each.offset >= offset}
            self.fetched[client] |= got - self.aborted if level else got

    def commit(self, topic, index):
        offsets = {index: self.any_offset(topic, index)}
        ask(self.kafka, request_for.commit(self.random.choice("gh"), topic, offsets), 8)

    def rewrite(self, topic, index):
        while self.open:
            self.end()
        self.is_rewritten = True
        match self.random.choice(["delete", "compact", "recreate"]):
            case "delete" if topic != "prices":
                before = self.any_offset(topic, index)
                self.kafka.delete_records(topic, partition=index, before=before)
            case "recreate":
                self.kafka.recreate_topic(topic)
            case _:
                self.kafka.compact("prices")

    def check(self):
        lines = report(self.kafka)
        for line, details in outline(lines[lines.index("Topics:") + 1 :], "  ").items():
            topic, _, counts = line.partition(": ")
            if topic in ("t", "retry", "prices"):
                self.check_topic(topic, counts, details)
            elif topic == "other topics":
                for each in counts.split(", "):
                    assert self.own.isdisjoint(e.value for e in self.records(each))
        for line in lines:
            if found := re.fullmatch(r"Group (\w): Empty, 0 members, (.*)", line):
                self.check_group(*found.groups())

    def records(self, topic):
        return self.kafka.records(topic, uncommitted=True)

    def check_topic(self, topic, counts, details):
        stored = {(e.partition, e.offset): e.value for e in self.records(topic)}
        values = set(stored.values())
        own, visible = values & self.own, {each.value for each in self.kafka.records(topic)}
        held = own - visible - self.aborted
        numbers = [int(each or 0) for each in re.fullmatch(COUNTS, counts).groups()]
        assert numbers == list(map(len, (own, own & self.aborted, held, values - own)))
        shown, readers = 0, set()
        for line in details:
            if found := re.fullmatch(r"\w+-(\d) at (\d+)(?: \((.*)\))?: key \w, value (\w+)", line):
                value, marks, shown = found[4].encode(), found[3] or "", shown + 1
                assert value == stored[int(found[1]), int(found[2])]
                assert value in own
                assert ("aborted" in marks) == (value in self.aborted)
                assert ("held back" in marks) == (value in held)
                self.check_fetch_marks(value, marks, is_visible=value in visible)
            elif found := re.fullmatch(r"(\d+) not shown", line):
                shown += int(found[1])
            elif found := re.match(READER, line):
                got = self.fetched[found[1]] & values
                told, true = (int(found[3]), int(found[4] or 0)), (len(got), len(got - own))
                assert all(map(int.__le__, told, true, strict=True)) if found[2] else told == true
                readers.add(found[1])
            elif found := re.fullmatch(r"\w+-(\d) is deleted below offset (\d+)", line):
                assert self.offset(topic, int(found[1]), -2) == int(found[2])
            else:
                found = re.match(r"an open transaction holds back \w+-(\d) from offset (\d+)", line)
                index, unfinished = int(found[1]), {v for _, e in self.open.values() for v in e}
                offsets = (at for (i, at), v in stored.items() if i == index and v in unfinished)
                assert min(offsets) == int(found[2])
        assert shown == len(own)
        if topic != "prices" and not self.is_rewritten:
            assert readers == {name for name, got in self.fetched.items() if got & values}

    def check_fetch_marks(self, value, marks, *, is_visible):
        true = {name for name, got in self.fetched.items() if value in got}
        told = {name for name in ("careful", "eager") if name in marks}
        assert told <= true
        assert not (true and "not fetched" in marks)
        if not self.is_rewritten:
            assert told == true
            assert ("not fetched" in marks) == (is_visible and not true)

    def check_group(self, group, text):
        commits, lags = self.kafka.groups()[group].offsets, defaultdict(list)
        for topic in {topic for topic, _ in commits}:
            for each in self.kafka.records(topic):
                if each.offset >= commits.get((topic, each.partition), 0):
                    lags[topic, each.partition].append(each.value)
        total = sum(map(len, lags.values()))
        assert text.partition(":")[0] == (f"lag {total}" if commits else "no committed offsets")
        named = re.findall(r"(\d+) in (\w+)-(\d)( \(.*?\))?", text)
        assert {(t, int(i)): int(n) for n, t, i, _ in named} == {k: len(v) for k, v in lags.items()}
        for _, topic, index, about in named:
            assert ("no commit" in about) == ((topic, int(index)) not in commits)
            earlier = re.search(r"(\d+) from before this test", about) or [0, 0]
            assert int(earlier[1]) == len(set(lags[topic, int(index)]) - self.own)
        if total:
            reason = missing(self.kafka.wait.group, group, lag=total - 1)
            assert reason.startswith(f"{group} has a lag of {total}, more than {total - 1}: ")
            assert re.findall(r"(\d+) in (\w+)-(\d)", reason) == [each[:3] for each in named]
        if commits:
            self.kafka.wait.group(group, lag=total, timeout=0)


def outline(lines, indent):
    """Map each line with this indent to the lines below it, up to the first line without it."""
    found = {}
    for line in lines:
        if not line.startswith(indent):
            break
        if line.startswith(2 * indent):
            found[next(reversed(found))].append(line.strip())
        else:
            found[line.strip()] = []
    return found


@pytest.mark.slow
@pytest.mark.kafka(topics=TOPICS, settings=SMALL)
@pytest.mark.parametrize("seed", range(8))
def test_the_report_agrees_with_the_logs_and_the_committed_offsets(kafka, monkeypatch, seed):
    load_coordinator(kafka)
    world = World(kafka, monkeypatch, seed)
    world.begin()
    for number in range(1, STEPS + 1):
        world.step()
        if number % 5 == 0:
            world.check()
