"""`kbroker drill --options FILE`."""

import pytest

from kbroker.cli.drill import add_arguments
from kbroker.cli.drill_file import with_file
from kbroker.cli.shared.options.arguments import Parser
from kbroker.common.inputs import UserError
from kbroker.drills.accepting.tables import REASON, accept_text, keep_text
from kbroker.drills.report_types import Accepted

FILE = """
service = true
ordered = false
fail_on = "warning"
only = ["zombie", "db.2+reset"]
jobs = 2
results = "-café"
command = "java -jar 'my billing.jar'"
link.db = "localhost:5432"
set = { num.partitions = 3, "auto.create.topics.enable" = false }

[env]
URL = "pg://{db}/shop?a=b"
"""


@pytest.fixture
def read(tmp_path):
    def merged(text, *words, encoding="utf-8"):
        (path := tmp_path / "drill.toml").write_bytes(text.encode(encoding))
        add_arguments(parser := Parser(prog="kbroker drill"))
        return with_file(parser.parse_args(["--options", str(path), *words]), add_arguments)

    return merged


def test_the_limits_of_a_search_come_from_the_file_unless_the_command_line_has_them(read):
    got = read('budget = 0\norder = 0\nshard = "2/8"')
    assert (got.budget, got.order, got.shard) == (0, 0, "2/8")
    assert read("budget = 60", "--budget", "0").budget == 0


def test_the_shard_of_the_file_does_not_divide_the_drills_that_the_command_line_names(read):
    text = 'shard = "2/8"\nonly = "zombie"'
    assert read(text).shard == "2/8"
    assert read(text, "--only", "commit+sigkill").shard is None
    assert read(text, "--only", "backlog", "--shard", "1/2").shard == "1/2"


def test_the_keys_of_the_file_are_the_options(read):
    got = read(FILE)
    assert (got.service, got.ordered, got.fail_on, got.jobs) == (True, False, "warning", 2)
    assert (got.only, got.results) == (["zombie", "db.2+reset"], "-café")
    assert (got.link, got.env) == (["db=localhost:5432"], ["URL=pg://{db}/shop?a=b"])
    assert got.set == ["num.partitions=3", "auto.create.topics.enable=false"]
    assert got.command[-3:] == ["java", "-jar", "my billing.jar"]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_from_windows_means_the_same(read, encoding):
    assert read(FILE.replace("\n", "\r\n"), encoding=encoding) == read(FILE)


def test_the_command_line_adds_to_lists_but_replaces_the_choice_and_the_command(read):
    got = read(FILE, "--env", "A=1", "--only", "backlog", "--fail-on", "error", "--", "node")
    assert (got.env[1:], got.only, got.fail_on) == (["A=1"], ["backlog"], "error")
    assert [each for each in got.command if each != "--"] == ["node"]


@pytest.mark.parametrize("jobs", [3, 1])
def test_the_command_line_wins_even_with_the_default_value(read, jobs):
    assert read(FILE, "--jobs", str(jobs)).jobs == jobs


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("service = yes", "is not TOML.*line 1"),
        ("servce = true", "Did you mean service"),
        ("options = 'other.toml'", "options"),
        ("budget = 'long'", "budget"),
        ("only = [['a']]", "only must have texts or numbers"),
        ("command = 5", "command must be"),
        ('command = "it\'s"', "No closing quotation"),
    ],
)
def test_a_wrong_file_is_named_with_its_mistake(read, text, message):
    with pytest.raises(UserError, match=rf"drill\.toml.*{message}"):
        read(text)


@pytest.mark.parametrize(
    ("table", "line"),
    [
        ("[env]\nA = 1", 'expect = "exactly-once"'),
        ("[env]", "  fail_on='warning'"),
        ("[ env ]  # variables", 'link.db = "localhost:5432"'),
        ("[set]\nnum.partitions = 3", "ordered = true"),
        ('[link]\ndb = "localhost:5432"', 'command = ["x"]'),
        ('[link]\ndb = "localhost:5432"', 'results = "psql"'),
    ],
)
def test_an_option_below_a_table_is_an_error_that_says_where_it_belongs(read, table, line):
    with pytest.raises(UserError, match=r"is an option.* of \[(env|set|link).*Move it above"):
        read(f"service = true\n{table}\n{line}\n")


@pytest.mark.parametrize(
    ("text", "pair"),
    [
        ('env = ["timeout=5"]\ntimeout = 9', "timeout=5"),
        ("[env]\nTIMEOUT = 5", "TIMEOUT=5"),
        ('[env]\nport = "{port}"', "port={port}"),
        ('[link]\nresults = "localhost:5432"', "results=localhost:5432"),
        ("[set]\nmetrics.num.samples = 3", "metrics.num.samples=3"),
    ],
)
def test_a_table_can_still_have_a_key_with_the_name_of_an_option(read, text, pair):
    got = read(text)
    assert [*got.env, *got.link, *got.set] == [pair]


def options_with_values():
    add_arguments(parser := Parser())
    actions = [e for e in parser._actions if e.option_strings and e.nargs != 0]
    # A file cannot have the first two, and the last one is tested with the systems.
    return [each for each in actions if each.dest not in ("options", "example", "services")]


@pytest.mark.parametrize("action", options_with_values(), ids=lambda each: each.option_strings[0])
@pytest.mark.parametrize("place", ["file", "command line"])
def test_two_values_of_an_option_both_count_or_are_an_error(read, action, place):
    option, values = action.option_strings[0], list(action.choices or ["4071", "4072"])
    if place == "file":
        given = [f"{option[2:]} = {values}"]
    else:
        given = ["", *(f"{option}={each}" for each in values)]
    try:
        got = str(vars(read(*given)) | {"options": None})
    except UserError as error:
        got = str(error)
    assert all(each in got for each in values) or "only one value" in got


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('setup = ["a", "b"]', "setup takes only one value.*&&"),
        ('report = ["a", "b"]', "report takes only one value"),
        ("chaos = [1, 2]", "kbroker.chaos is given twice"),
        ('env = ["A=1", "A=2"]', "A is given twice"),
        ('[set]\na.b = 1\n"a.b" = 2', "a.b is given twice"),
        ('fail_on = "error"\nfail-on = "warning"', "fail-on is given twice"),
        ('[setup]\nfirst = "a"', "setup cannot be a table"),
    ],
)
def test_a_value_that_would_not_count_is_an_error(read, text, message):
    with pytest.raises(UserError, match=message):
        read(text)


def test_the_allowed_rules_of_the_file_and_the_command_line_add_up(read):
    got = read('allow = ["a", "b"]', "--allow", "c")
    assert got.set[-1] == "kbroker.check.allow=a,b,c"


ENTRY = '[[accept]]\nreason = "r"\nharm = "lost"\nscenarios = ["db.2+reset"]\n'


@pytest.mark.parametrize(
    "start",
    [FILE, FILE.rstrip(), f"{FILE}# a comment", f'{FILE}{ENTRY}[env.more]\n"scenarios" = 1'],
)
def test_the_lines_of_a_failure_can_be_appended_to_any_file(read, start):
    reason = 'It says "é\\" 🙂.'
    entry = Accepted(reason=reason, harm="lost", where=["a"], scenarios=["commit+sigkill"])
    before, got = (
        read(start),
        read(start + accept_text([entry]) + keep_text("db.1+down,db.2+reset")),
    )
    assert (got.accepted, got.kept) == ([*before.accepted, entry], ["db.1+down,db.2+reset"])
    assert got.env == before.env


def test_a_printed_entry_is_refused_until_it_has_a_reason_of_the_team(read):
    printed = accept_text([Accepted(reason=REASON, harm="lost", scenarios=["commit+sigkill"])])
    with pytest.raises(UserError, match=r"number 1: Replace .TODO: say why.* with your reason"):
        read(printed)
    assert read(printed.replace(REASON, "TODO: SHOP-12")).accepted[0].reason == "TODO: SHOP-12"


def test_a_scenario_may_name_a_link_of_the_command_line(read):
    assert read(ENTRY, "--link", "db=localhost:1").accepted[0].scenarios == ["db.2+reset"]


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        (ENTRY.replace('reason = "r"\n', ""), "[[accept]] number 1: The key reason is missing."),
        (ENTRY + ENTRY.replace('"r"', '" "'), "number 2: reason must be a text that is not empty"),
        (f'{ENTRY}cause = "a"', "Unknown key 'cause'."),
        (ENTRY.replace("scenarios", "cells"), "Unknown key 'cells'."),
        (f'{ENTRY}frequency = "4 of 3"', 'frequency must count failed reruns, as in "2 of 3".'),
        (f'{ENTRY}also = ["acks-0"]', "The key also needs the key id."),
        (f'{ENTRY}id = "acks-1"\nalso = ["acks0"]', "Did you mean acks-0?"),
        (f'{ENTRY}frequency = "often"', "frequency must count failed reruns"),
        (ENTRY.replace("lost", "loss"), "Unknown harm 'loss'. Did you mean lost?"),
        (ENTRY.replace("lost", "repeated"), "Use one of: lost, wrong, duplicated, reordered"),
        (ENTRY.replace("lost", "command-failed"), "Unknown harm 'command-failed'"),
        (ENTRY.replace("scenarios", "scenario"), "Unknown key 'scenario'. Did you mean scenarios?"),
        (ENTRY.replace('"db.2+reset"', ""), "scenarios must be a list of texts that is not empty"),
        (ENTRY.replace("db.2", "bd.2"), "Unknown moment 'bd.2' in 'bd.2+reset'"),
        (ENTRY.replace("db.2+reset", "zombie"), "zombie is a drill. Name one of its scenarios"),
        (ENTRY.replace("db.2", "idle"), "do not go together"),
        (ENTRY.replace("lost", "stored-twice") + 'id = "acks-0"', "stored-twice is a cause itself"),
        (f"{ENTRY}where = 3", "where must be a list of texts"),
        (f"{ENTRY}budget = 0", "TOML reads it as a part of [[accept]]. Move it above"),
        (ENTRY.replace("[[accept]]", "[accept]"), "accept must be a list of tables"),
        (ENTRY.replace("accept", "acept"), "Did you mean accept?"),
        ('keep = ["commit+sigkill"]', "keep must be a list of tables"),
        ('[[keep]]\nscenarios = ["commit+sigkill,"]', "[[keep]] number 1: Unknown scenario ''"),
    ],
)
def test_a_wrong_entry_is_refused_with_its_place(read, entry, message):
    with pytest.raises(UserError, match=r"drill\.toml: ") as caught:
        read(f'link.db = "localhost:1"\n{entry}')
    assert message in str(caught.value)
