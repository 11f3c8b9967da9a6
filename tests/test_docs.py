"""The reference pages name everything that the code offers."""

import os
import re
import subprocess
import sys
from functools import cache
from importlib import import_module

import pytest

from kbroker.cli import COMMANDS, main
from kbroker.config.broker_values import BROKER_KEYS
from tests.manual import DOCS, FENCED, ROOT, commands, pages

OPTION = re.compile(r"(?<![\w-])--[a-z][a-z-]*")
# The introduction of cli.md explains these once, for all commands that have them.
COMMON = {"--help", "--json", "--command-config", "--url"}
COMMON |= {"--bootstrap", "--bootstrap-server", "--bootstrap-servers"}
# The section on `serve` explains the options that these share with it.
LIKE_SERVE = {("run",), ("drill",), ("cluster", "start")}


@cache
def options_by_words(command):
    """Return the long options of each subcommand of a command."""
    return {
        words: {name for name in parser._option_string_actions if name.startswith("--")}
        for words, parser in commands().items()
        if words[0] == command
    }


@cache
def sections():
    """Return the sections of cli.md by their titles. The introduction's title is empty."""
    introduction, *others = (DOCS / "cli.md").read_text("utf-8").split("\n## ")
    return {"": introduction} | dict(each.split("\n", 1) for each in others)


@pytest.mark.parametrize("command", COMMANDS)
def test_the_cli_page_names_each_subcommand_and_option_in_its_commands_section(command):
    assert f"[`{command}`](#{command})" in sections()[""]
    section = sections()[command]
    titles = {command, *re.findall(r"(?m)^#+ (.*)", section)}
    missing = []
    for words, options in options_by_words(command).items():
        named = set(OPTION.findall(section)) | COMMON
        if words in LIKE_SERVE:
            named |= options_by_words("serve")[("serve",)]
        if " ".join(words) not in titles:
            missing.append(" ".join(words))
        missing += [" ".join((*words, option)) for option in sorted(options - named)]
    assert missing == []


def test_the_introduction_of_the_cli_page_names_the_common_options():
    assert COMMON | {"--version", "--completion"} <= set(OPTION.findall(sections()[""]))


def test_the_cli_page_names_no_option_that_does_not_exist():
    existing = {
        option
        for command in COMMANDS
        for options in options_by_words(command).values()
        for option in options
    }
    named = {option for title in COMMANDS for option in OPTION.findall(sections()[title])}
    assert named - existing == set()


@pytest.mark.slow
def test_the_generated_pages_do_not_depend_on_the_width_of_the_terminal():
    command = [sys.executable, ROOT / "packaging" / "reference.py", "--check"]
    done = subprocess.run(command, env=os.environ | {"COLUMNS": "40"}, capture_output=True)
    assert done.returncode == 0, done.stderr


def test_the_configuration_page_names_every_key_of_a_broker():
    page = (DOCS / "configuration.md").read_text("utf-8").partition("## Keys of Kafka")[0]
    assert [name for name in BROKER_KEYS if f"`{name}`" not in page] == []


def test_the_check_fails_for_an_outdated_page_and_does_not_write_it(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "packaging")
    reference, page = import_module("reference"), tmp_path / "page.md"
    page.write_text("old")
    monkeypatch.setattr(reference, "documents", lambda: [(page, "new")])
    monkeypatch.setattr(sys, "argv", ["reference.py", "--check"])
    assert (reference.main(), page.read_text()) == (1, "old")


def test_help_wraps_paragraphs_and_keeps_examples_and_headings(monkeypatch, capsys):
    monkeypatch.setenv("COLUMNS", "50")
    assert main(["serve", "--help"]) == 0
    epilog = capsys.readouterr().out.partition("\nThe broker prints")[2]
    assert "\n  kbroker serve --config server.properties --set num.partitions=6\n" in epilog
    assert "\nThe advertised address\n---" in epilog
    assert max(len(line) for line in epilog.splitlines() if not line.startswith(" ")) <= 50


def test_the_console_page_has_a_row_for_each_entry_of_the_menu():
    [script] = (ROOT / "kbroker").glob("**/console/static/main.js")
    titles = re.findall(r'\btitle: "(\w+)",\s+pages:', script.read_text("utf-8"))
    table = (DOCS / "console.md").read_text("utf-8").split("## Pages")[1].split("\n## ")[0]
    assert titles == re.findall(r"^\| ([A-Z]\w+) \|", table, re.MULTILINE)


def test_the_table_of_contents_links_to_every_page():
    names = {path.relative_to(DOCS).as_posix() for path in DOCS.rglob("*.md")}
    names = {name for name in names if not name.startswith("examples/")}
    linked = set(re.findall(r"\]\(([^)#]+)", (DOCS / "README.md").read_text("utf-8")))
    assert names - linked == {"README.md"}


def test_every_heading_is_followed_by_text_or_a_subheading():
    sections = [
        (page, *found)
        for page, text in pages().items()
        for found in re.findall(r"(?m)^(#+) (.*)\s*(?=(#+ |\Z|.))", FENCED.sub("code", text))
    ]
    assert len(sections) > 300
    assert [
        (page, title)
        for page, level, title, following in sections
        if re.fullmatch(rf"(#{{1,{len(level)}}} )?", following)
    ] == []


def test_no_row_of_a_table_is_split_across_lines():
    rows = [
        (page, line)
        for page, text in pages().items()
        for line in FENCED.sub("code", text).splitlines()
        if line.startswith("|")
    ]
    assert len(rows) > 1000
    assert [(page, line) for page, line in rows if not line.endswith("|")] == []
