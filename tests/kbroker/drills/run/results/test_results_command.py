"""Follows the scripted results commands of two services."""

import pytest

from kbroker.drills.judge.compare.ledger import Ledger
from kbroker.drills.run.results import results_command as module
from kbroker.drills.run.results.results_command import Lines, Script
from tests.kbroker.drills.samples import page_with

SOURCES = ("a:results", "b:results")


class Tables:
    """Each command prints its text, or fails if that is None."""

    def __init__(self):
        self.texts = dict.fromkeys(SOURCES, "id\n")
        self.encoding = "utf-8"
        ledger = Ledger(None)
        self.page = ledger.open_page(page_with([]))
        self.lines = Lines(ledger, {each: Script(each, {}) for each in SOURCES})

    async def run_shell(self, command, environment, limit_s):
        text = self.texts[command]
        return (b"", "failed", 1) if text is None else (text.encode(self.encoding), None, 0)

    async def read(self, *texts):
        self.texts = dict(zip(SOURCES, texts, strict=True))
        await self.lines.read()
        return sorted(map(str, self.page.outputs))


@pytest.fixture
async def tables(monkeypatch):
    made = Tables()
    monkeypatch.setattr(module, "run_shell", made.run_shell)
    await made.lines.begin()
    return made


async def test_a_changed_line_of_one_service_leaves_those_of_another_alone(tables):
    assert await tables.read("id\n1\n", "id\n1\n") == ["a:results: 1", "b:results: 1"]
    assert await tables.read("id\n2\n", "id\n1\n") == ["a:results: 2", "b:results: 1"]


async def test_a_failed_command_holds_up_no_other_and_is_forgotten_once_it_works(tables):
    assert await tables.read(None, "id\n1\n") == ["b:results: 1"]
    assert tables.lines.failures == {"a:results": "failed"}
    await tables.read("id\n", "id\n1\n")
    assert tables.lines.failures == {}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
async def test_appended_lines_have_the_encoding_that_the_first_line_names(tables, encoding):
    tables.encoding = encoding
    await tables.read("\ufeffid\n1\n", None)
    assert await tables.read("\ufeffid\n1\né\n", None) == ["a:results: 1", "a:results: é"]
