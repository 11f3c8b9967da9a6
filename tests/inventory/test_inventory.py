"""Everything in Kafka's lists has a trouble, a reason why it needs none, or is a stated limit."""

from collections import Counter

import pytest

from kbroker.drills.troubles.definitions import TROUBLES
from tests.manual import DOCS

from . import Entry, covered, missing, ruled_out, sources

TEXT_CHARACTERS_MAX = 250


def faults_of(entries, table, manual=""):
    counts = Counter(key for each in entries for key in each.keys)
    found = [f"{key} has no entry" for key in sorted(table) if key not in counts]
    found += [f"{key} has {count} entries" for key, count in counts.items() if count > 1]
    for keys, troubles, *texts in entries:
        name, text = ", ".join(keys), "".join(texts)
        found += [f"{name} names the unknown trouble {e}" for e in troubles if e not in TROUBLES]
        if not keys:
            found.append(f"the entry for {text or troubles} has no keys")
        elif sum(map(bool, (troubles, *texts))) != 1:
            found.append(f"{name} needs either troubles, a reason, or what is missing")
        elif text and not (text.endswith(".") and len(text) <= TEXT_CHARACTERS_MAX):
            found.append(f"{name} needs a short sentence")
        elif texts[-1] not in manual:
            found.append(f"{name} is missing, and the reference does not say so")
    return found


def test_each_source_is_covered_by_its_entries():
    manual = " ".join((DOCS / "troubles.md").read_text("utf-8").split())
    found = {name: faults_of(e.ENTRIES, e.table(), manual) for name, e in sources().items()}
    assert found == {name: [] for name in found}


@pytest.mark.parametrize(
    ("entries", "fault"),
    [
        ([], "a has no entry"),
        ([covered("a", "reset"), ruled_out(["a", "b"], "No.")], "a has 2 entries"),
        ([missing("a", "It needs time.")], "a is missing, and the reference does not say so"),
        ([covered("a", "reset", "rest")], "a names the unknown trouble rest"),
        ([covered("a")], "a needs either troubles, a reason, or what is missing"),
        (
            [Entry(("a",), ("reset",), "No.")],
            "a needs either troubles, a reason, or what is missing",
        ),
        ([ruled_out("a", "no")], "a needs a short sentence"),
        ([covered("a", "reset"), ruled_out([], "No.")], "the entry for No. has no keys"),
    ],
)
def test_an_incomplete_inventory_is_rejected(entries, fault):
    assert faults_of(entries, {"a"}) == [fault]
