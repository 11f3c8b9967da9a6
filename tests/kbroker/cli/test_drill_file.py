"""`kbroker drill --options FILE`."""

import pytest

from kbroker.cli.drill import add_arguments
from kbroker.cli.drill_file import with_file
from kbroker.cli.shared.arguments import Parser
from kbroker.common.inputs import UserError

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
