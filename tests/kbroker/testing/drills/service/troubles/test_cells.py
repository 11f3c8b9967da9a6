from itertools import product

import pytest

from kbroker.testing.drills.service.troubles.cells import (
    CallFault,
    CallMoment,
    Cell,
    Incident,
    Oddity,
    Phase,
    Site,
    parse_cell,
)
from tests.kbroker.testing.drills.service.samples import DB, cell


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("db.2+reset+sigkill", Cell(CallMoment(DB, 2), CallFault.RESET, Incident.SIGKILL)),
        ("db.1+down", Cell(CallMoment(DB), CallFault.DOWN)),
        ("write+lost-response", Cell(CallMoment(Site.WRITE), CallFault.LOST_RESPONSE)),
        ("stop.db.1+sigkill", Cell(CallMoment(DB, 1, Phase.STOP), incident=Incident.SIGKILL)),
        ("work.30+freeze", Cell(CallMoment(Site.WORK, 30), incident=Incident.FREEZE)),
        ("idle+tombstone", Cell(oddity=Oddity.TOMBSTONE)),
    ],
)
def test_a_name_joins_the_moment_the_fault_and_the_incident(name, meant):
    assert (parse_cell(name, ["db"]), str(meant)) == (meant, name)


def test_every_cell_with_a_trouble_is_found_by_its_name():
    moments = [CallMoment(*each) for each in product([*Site, DB], (1, 12), Phase)]
    cells = [Cell(each, CallFault.RESET) for each in moments]
    cells += [Cell(moments[0], *each) for each in product(CallFault, Incident, Oddity)][1:]
    assert [parse_cell(str(each), ["db"]) for each in cells] == cells


def test_each_trouble_has_a_sentence_of_its_own():
    cells = [
        Cell(CallMoment(Site.BUSY if fault is CallFault.FLAKY else Site.WRITE), fault, *others)
        for fault, *others in product(CallFault, Incident, Oddity)
    ]
    assert len({each.sentence for each in cells}) == len(cells)


@pytest.mark.parametrize(
    "name",
    [
        *("", "write", "write+", "+reset", "write+rest", "cache.1+reset", "db.0+reset"),
        *("write+reset+reset", "write+reset+down", "write+sigkill+reset", "end.db.1+reset"),
    ],
)
def test_a_misspelled_name_is_no_cell(name):
    assert parse_cell(name, ["db"]) is None


def test_only_a_pair_has_parts_and_they_keep_its_moment():
    assert cell("db.2+reset+sigkill").parts == [cell("db.2+reset"), cell("db.2+sigkill")]
    assert cell("db.2+reset").parts == cell("db.2+sigkill").parts == []


@pytest.mark.parametrize(
    ("name", "sentence"),
    [
        (
            "work.30+eviction",
            "After about 30 % of its work, the service is evicted from its group.",
        ),
        ("stop.commit+refused", "While the service stops, a commit is refused."),
        (
            "db.2+delayed+sigkill",
            "Call 2 to db hangs, and the service is killed and started again.",
        ),
    ],
)
def test_the_sentence_of_a_cell_names_its_moment_and_its_trouble(name, sentence):
    assert cell(name).sentence == sentence


@pytest.mark.parametrize(
    ("name", "does"),
    [("first.commit+eviction", True), ("idle+cold", True), ("start.db.1+reset", False)],
)
def test_only_a_trouble_of_the_first_work_needs_a_new_broker(name, does):
    assert cell(name).needs_new_broker is does
