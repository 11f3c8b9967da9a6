"""The pages on drills and mistakes agree with the code."""

import argparse
import ast
import re
from functools import cache
from pathlib import Path

import pytest

from kbroker.cli import drill
from kbroker.cli.drill_file import with_file
from kbroker.drills.accepting.ids import OWN_IDS
from tests.manual import DOCS, ROOT, blocks

EXPLAINING = (
    "drills/judge/explain/diagnosis/*.py",
    "drills/faults/definitions/*.py",
)
EXAMPLES = (DOCS / "drill-examples.md").read_text("utf-8").split("\n## ")[1:]


def messages(page):
    """Return the messages that a page shows, each in one line."""
    shown = "".join(blocks((DOCS / "mistakes" / page).read_text("utf-8"), "text"))
    return [line.split(": ", 1) for line in shown.replace("\n  ", " ").splitlines()]


@cache
def strings_in(modules):
    trees = (ast.parse(each.read_text("utf-8")) for each in (ROOT / "kbroker").glob(modules))
    nodes = (each for tree in trees for each in ast.walk(tree))
    return [each for each in nodes if isinstance(each, ast.JoinedStr | ast.Constant)]


def can_say(modules, message):
    """Return True if a string of these modules is the message, whatever fills its gaps."""
    for node in strings_in(modules):
        parts = node.values if isinstance(node, ast.JoinedStr) else [node]
        texts = [each.value if isinstance(each, ast.Constant) else None for each in parts]
        pattern = "".join(re.escape(each) if isinstance(each, str) else ".*" for each in texts)
        if len(pattern.replace(".*", "")) > 20 and re.fullmatch(pattern, message):
            return True
    return False


def test_the_checker_has_each_message_that_the_pages_show():
    for rule, message in messages("producers.md") + messages("consumers.md"):
        assert can_say(f"harness/check/rules/{rule.replace('-', '_')}.py", message), message


def test_the_drills_have_each_likely_mistake_that_the_page_shows():
    for _, message in messages("services.md"):
        assert any(can_say(each, message) for each in EXPLAINING), message


def stems(ids):
    return {each.partition(":")[0] for each in ids}


def test_the_page_has_an_anchor_for_each_id():
    page = (DOCS / "mistakes" / "services.md").read_text("utf-8")
    assert sorted(re.findall(r'<a id="(.*?)">', page)) == sorted(stems(OWN_IDS))


def test_accept_takes_the_id_of_each_mistake_in_the_code():
    files = (ROOT / "kbroker" / "drills").rglob("*.py")
    source = "".join(each.read_text("utf-8") for each in files)
    made = re.findall(r'(?:Mistake|why_stuck=|why_never_reads=)\(\s*f?"([a-z0-9-]+)[:"]', source)
    assert len(made) > 40
    assert set(made) <= stems(OWN_IDS)


@pytest.mark.parametrize("example", EXAMPLES, ids=lambda each: each.splitlines()[0])
def test_the_files_of_an_example_are_accepted(example, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("orders.jsonl").write_text(*blocks(example, "json"), "utf-8")
    Path("drill.toml").write_text(*blocks(example, "toml"), "utf-8")
    parser = argparse.ArgumentParser()
    drill.add_arguments(parser)
    arguments = with_file(parser.parse_args(["--options", "drill.toml"]), drill.add_arguments)
    assert drill.options_of(arguments, ["service"], {}, []).is_service
