"""Judges short transcripts of Kafka and of a broker."""

from kbroker.compat.command.scenario_checks import scenario_checks
from kbroker.compat.differential.normal import Names
from kbroker.compat.differential.peer import Entry
from kbroker.compat.differential.recording import Recording
from kbroker.compat.differential.scenario_runner import Observations
from kbroker.compat.differential.scenarios import Scenario
from kbroker.wire.messages.produce import ProduceRequest

PRODUCE, FETCH, CREATE_TOPICS = 0, 1, 19
KAFKA = {PRODUCE: range(3, 14), FETCH: range(4, 19), CREATE_TOPICS: range(2, 8)}
WRITE = Entry("write", "Produce", 13, {}, {"error_code": "NONE", "base_offset": 0})
READ = Entry("read", "Fetch", 12, {}, {"high_watermark": 1})


def answered(entry, **fields):
    return Entry(entry.step, entry.api, entry.version, entry.request, entry.answer | fields)


def judged(theirs, ours, *, served=KAFKA, end="", latest=None, node_id=1, name="a.b", **options):
    def observed(entries, node_id, *rest):
        return Observations(Names("host", 1, "prefix", 0, node_id, {}), entries, *rest)

    recording = Recording("Kafka", "", "", {}, KAFKA, {name: observed(theirs, 1)})
    scenario = Scenario(name, (ProduceRequest,), print)
    replayed = None if ours is None else observed(ours, node_id, end, latest)
    return scenario_checks(scenario, recording, served, replayed, **options)
