"""Every duration on a command line takes the same units."""

import argparse
import math
import re

import pytest

from kbroker import pytest_plugin
from kbroker.cli import COMMANDS, drill, parser_of
from kbroker.cli.drill_file import with_file
from kbroker.cli.shared.options.arguments import seconds
from kbroker.common.inputs import UserError

TWO_WEEKS = ("1209600000ms", "1209600s", "20160m", "336h", "14d", "2w", "1w6d24h", "P2W", "PT336H")
NAME = r"time-?out|delay|seconds|duration|interval|budget|patience|deadline|period|[-_](ms|s)$"
HELP = r"seconds|minutes|hours|(this|so|how) long|longer|this time"


def values_of(parser):
    """Yield each argument that takes a value, also those of the parser's actions."""
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for each in action.choices.values():
                yield from values_of(each)
        elif action.nargs != 0:
            yield action


def is_like_duration(action):
    if action.metavar == "TIME":  # a point in time
        return False
    names = (action.dest, *action.option_strings, str(action.metavar).lower())
    is_fraction = action.type is float and action.dest != "probability"
    has_name = any(re.search(NAME, each) for each in names)
    return is_fraction or has_name or bool(re.search(HELP, action.help or ""))


def takes_units(action):
    try:
        found = {(action.type or str)(each) for each in TWO_WEEKS}
    except ValueError, argparse.ArgumentTypeError:
        return False
    return found in ({1_209_600}, {1_209_600_000})


def without_units(parser):
    return [e.dest for e in values_of(parser) if is_like_duration(e) and not takes_units(e)]


@pytest.mark.parametrize("command", COMMANDS)
def test_every_duration_of_a_command_takes_all_units(command):
    assert without_units(parser_of(command)) == []


class PytestParser(argparse.ArgumentParser):
    """Collects the options and the ini keys of a plugin."""

    addoption = argparse.ArgumentParser.add_argument

    def getgroup(self, *_):
        return self

    def addini(self, name, text, **_):
        self.add_argument(f"--{name}", help=text)


def test_every_duration_of_the_pytest_plugin_takes_all_units():
    pytest_plugin.pytest_addoption(parser := PytestParser())
    assert without_units(parser) == []


def test_a_new_duration_without_units_is_noticed_by_its_type_name_or_help():
    parser = argparse.ArgumentParser()
    action = parser.add_subparsers().add_parser("action")
    action.add_argument("--a", type=float)
    action.add_argument("--b", type=int, metavar="SECONDS")
    action.add_argument("--c", help="wait this long")
    action.add_argument("--linger-ms", type=int)
    action.add_argument("--timeout", type=seconds)
    assert without_units(parser) == ["a", "b", "c", "linger_ms"]


@pytest.mark.parametrize(
    ("text", "expected"),
    [("90", 90), ("0", 0), ("1e3", 1000), ("20ms", 0.02), (".5s", 0.5), ("5.s", 5), ("1.1m", 66)],
)
def test_a_number_is_seconds_unless_it_has_a_unit(text, expected):
    assert seconds(text) == expected


@pytest.mark.parametrize(
    "text", ["", "s", "-1", "-1s", "-PT1S", "nan", "inf", "1h30", "1.2.3s", "5M", "9" * 400 + "d"]
)
def test_an_invalid_duration_is_refused_with_examples(text):
    with pytest.raises(argparse.ArgumentTypeError, match="such as 500ms or 2m"):
        seconds(text)


def test_the_limits_of_a_drill_take_units_in_its_options_file_and_may_be_infinite(tmp_path):
    path = tmp_path / "drill.toml"
    path.write_text('budget = "1.5m"\npatience = 20\ntimeout = inf\n')
    given = parser_of("drill").parse_args(["--options", str(path)])
    found = with_file(given, drill.add_arguments)
    assert (found.budget, found.patience, found.timeout) == (90, 20, math.inf)
    path.write_text('budget = "soon"\n')
    with pytest.raises(UserError, match=r"drill\.toml: Argument --budget: 'soon' is not a number"):
        with_file(given, drill.add_arguments)
