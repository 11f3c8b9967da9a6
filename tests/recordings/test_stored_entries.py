"""The `[[accept]]` and `[[keep]]` entries that users have pasted into their files keep working."""

import tomllib
from pathlib import Path

import pytest

from kbroker.drills.accepting.tables import REASON, read_accepted, read_kept
from kbroker.drills.plan.fixed import fixed_part

from .replay import load, replay

PRINTED = Path(__file__).with_name("entries_of_0_25.toml").read_text("utf-8")
SECTIONS = dict(each.split("\n", 1) for each in PRINTED.split("# recording: ")[1:])


@pytest.mark.parametrize("name", SECTIONS)
def test_the_entries_that_0_25_printed_accept_and_keep_their_failures(name):
    recording, tables = load(name), tomllib.loads(SECTIONS[name].replace(REASON, "known"))
    links = recording.options.link_names
    services = [each.name for each in recording.options.named_services]
    accepted = read_accepted(tables["accept"], links, services)
    kept = read_kept(tables["keep"], links, services)

    replayed = replay(recording.with_options(accepted=accepted))

    report = replayed.report()
    assert not report.has_failed
    assert [each.state for each in report.accepted] == ["still fails"] * len(accepted)
    planned = fixed_part(replayed.reference.profile, kept, links, has_cluster=True)
    tried = {str(scenario) for each in planned if each.is_kept for scenario in each.scenarios}
    assert tried >= {scenario for each in tables["keep"] for scenario in each["scenarios"]}


def test_an_id_or_a_scenario_may_have_a_word_that_the_reports_no_longer_use():
    scenarios = ["idle+empty-batches:repeated=7"]
    entry = {"reason": "known", "harm": "lost", "id": "harm-after:calm", "scenarios": scenarios}
    (accepted,) = read_accepted([entry], [])
    assert (accepted.id, accepted.scenarios) == ("harm-after:calm", scenarios)
